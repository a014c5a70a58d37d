//! What a seed does to the card. Every round has each kind of operation, in another order and with other details.

use crate::robustness::random::Random;

pub const TINY_BYTES: u64 = 2_000;
/// Stored in the database.
pub const SMALL_BYTES: u64 = 60_000;
/// Stored as a blob.
pub const LARGE_BYTES: u64 = 500_000;
pub const VIDEO_BYTES: u64 = 16_000_000;
pub const DAY_BYTES: u64 = 24_000_000;
/// What the ideal store holds when the card is full.
pub const CAPACITY_BYTES: u64 = 4 * DAY_BYTES;
/// A seed that is a multiple of this has only pictures that are stored in the database.
const SEEDS_PER_SMALL_ONLY: u64 = 4;
const DAYS_PER_IMPORT: usize = 4;

/// The buckets with `delete-oldest`. All buckets have a trash.
pub const CAMERA_BUCKETS: [&str; 2] = ["cams", "barn"];
pub const ALBUM: &str = "album";

/// A camera, named by the size of its pictures. Each has a folder with about half of the stored bytes.
#[derive(Clone, Copy, Debug)]
pub enum Camera {
    Small,
    Large,
}

impl Camera {
    pub const ALL: [Camera; 2] = [Camera::Small, Camera::Large];
}

#[derive(Clone, Copy, Debug)]
pub enum Upload {
    Day(Camera),
    /// A day's pictures go to the album, and are then moved to the camera's folder.
    ImportedDay(Camera),
    /// Pictures that are renamed after their upload, and clips that are sent in pieces.
    Ftp,
    Video,
    /// A day's pictures under one name.
    Webcam {
        camera: Camera,
        bucket: &'static str,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Tool {
    Move,
    Copy,
    S3CopyAndDelete,
}

#[derive(Clone, Copy, Debug)]
pub enum Operation {
    TimeLapse(Upload),
    /// One upload of each kind, while the card stays full.
    LiveUploads,
    MoveFolder {
        camera: Camera,
        bucket: &'static str,
    },
    DeleteAndRestore(Camera),
    /// Takes one subfolder of the camera to this bucket.
    Transfer {
        camera: Camera,
        tool: Tool,
        bucket: &'static str,
    },
    /// Other files take half of what may be evicted, and are deleted again.
    OtherFiles,
    /// A board gets a blank card, which fills over a slow link while a camera uploads.
    ReplaceBoard,
    /// A board misses a day of this camera, and returns after the log was cut.
    BoardAway(Camera),
    /// A backup runs while a camera uploads.
    Backup,
    /// Moves what was transferred to the album into a camera's folder, so that rounds can go on for ever.
    ReturnAlbum,
}

pub struct Plan {
    /// The size of the large camera's pictures.
    pub large_bytes: u64,
    /// The uploads that fill the card before the first operation.
    pub first_days: Vec<Upload>,
    pub operations: Vec<Operation>,
}

impl Plan {
    pub fn new(seed: u64, rounds: usize) -> Plan {
        let random = &mut Random::new(seed, "space");
        let cameras = Camera::ALL.repeat(2);
        let mut first_days: Vec<_> = cameras.into_iter().map(|camera| day(camera, random)).collect();
        random.shuffle(&mut first_days);
        let large_bytes = if seed.is_multiple_of(SEEDS_PER_SMALL_ONLY) { SMALL_BYTES } else { LARGE_BYTES };
        Plan { large_bytes, first_days, operations: (0..rounds).flat_map(|_| round(random)).collect() }
    }
}

fn day(camera: Camera, random: &mut Random) -> Upload {
    if random.one_in(DAYS_PER_IMPORT) { Upload::ImportedDay(camera) } else { Upload::Day(camera) }
}

fn round(random: &mut Random) -> Vec<Operation> {
    let buckets = [&CAMERA_BUCKETS[..], &[ALBUM]].concat();
    let webcam = Upload::Webcam { camera: random.pick(&Camera::ALL), bucket: random.pick(&buckets) };
    let mut operations = vec![Operation::LiveUploads, Operation::OtherFiles];
    operations.extend([webcam, Upload::Ftp, Upload::Video].map(Operation::TimeLapse));
    for camera in Camera::ALL {
        operations.push(Operation::TimeLapse(day(camera, random)));
        operations.push(Operation::MoveFolder { camera, bucket: random.pick(&CAMERA_BUCKETS) });
        operations.push(Operation::DeleteAndRestore(camera));
    }
    for tool in [Tool::Move, Tool::Copy, Tool::S3CopyAndDelete] {
        operations.push(Operation::Transfer {
            camera: random.pick(&Camera::ALL),
            tool,
            bucket: random.pick(&buckets),
        });
    }

    random.shuffle(&mut operations);
    for change in
        [Operation::ReplaceBoard, Operation::BoardAway(random.pick(&Camera::ALL)), Operation::Backup]
    {
        operations.insert(random.below(operations.len()), change);
    }
    operations.push(Operation::ReturnAlbum);
    operations
}
