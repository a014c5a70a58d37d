//! Carries out each operation on the board and in the model.

use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::Noise;
use space_model::{Bucket, Card, Model};

use super::boards::{Boards, FULL_FREE_BYTES, MARGIN_BYTES};
use super::checks::{self, Listing};
use super::plan::{
    ALBUM, CAMERA_BUCKETS, CAPACITY_BYTES, Camera, DAY_BYTES, LARGE_BYTES, Operation, Plan, SMALL_BYTES,
    TINY_BYTES, Tool, Upload, VIDEO_BYTES,
};
use crate::robustness::random::Random;
use crate::robustness::site::LOW_MARK_BYTES;

/// The album may take a round's transfers of this size without being refused.
const SUBFOLDER_BYTES: u64 = 3_000_000;
const TINY_PER_SUBFOLDER: usize = 5;
const FTP_CLIPS: usize = 6;
const FTP_PICTURES_PER_CLIP: usize = 10;
const CLIP_PIECES: u64 = 5;
const SLOW_LINK_MEGABITS_PER_S: u32 = 40;
const CAMERA_PAUSE: Duration = Duration::from_secs(1);
/// The most pictures that are uploaded while a replacement or a backup runs. This limits their time.
const PICTURES_MEANWHILE_MAX: usize = 180;

pub struct Run {
    boards: Boards,
    model: Model,
    random: Random,
    large_bytes: u64,
    /// The usual size of the other files, which leaves [`CAPACITY_BYTES`].
    system_bytes: u64,
    /// The current folder of each camera. Like all folders here, it ends with a slash.
    folders: [String; 2],
    last_number: u64,
    began: Instant,
}

impl Run {
    pub fn new(boards: Boards, seed: u64, large_bytes: u64) -> Run {
        let card = Card {
            bytes: boards.free_bytes(),
            low_mark_bytes: LOW_MARK_BYTES,
            margin_bytes: MARGIN_BYTES,
            working_bytes: LOW_MARK_BYTES,
        };
        let mut model = Model::new(card);
        model.create_bucket(ALBUM, Bucket { deletes_oldest: false, has_trash: true });
        for bucket in CAMERA_BUCKETS {
            model.create_bucket(bucket, Bucket { deletes_oldest: true, has_trash: true });
        }

        Run {
            boards,
            model,
            large_bytes,
            random: Random::new(seed, "subfolders"),
            system_bytes: card.bytes - FULL_FREE_BYTES - CAPACITY_BYTES,
            folders: ["cams/small/".into(), "cams/large/".into()],
            last_number: 0,
            began: Instant::now(),
        }
    }

    pub async fn carry_out(&mut self, plan: &Plan) {
        println!("the card fills: {:?}", plan.first_days);
        self.time_lapse(&plan.first_days).await;
        self.check_history();

        for operation in &plan.operations {
            println!("{:4} s {operation:?}", self.began.elapsed().as_secs());
            self.operate(*operation).await;
            self.check_history();
        }
    }

    async fn operate(&mut self, operation: Operation) {
        match operation {
            Operation::TimeLapse(upload) => self.time_lapse(&[upload]).await,
            Operation::LiveUploads => self.upload_live().await,
            Operation::MoveFolder { camera, bucket } => {
                let to = self.new_subfolder(&format!("{bucket}/"));
                let from = std::mem::replace(&mut self.folders[camera as usize], to.clone());
                self.transfer_on_full_card(Tool::Move, &from, &to).await;
            }
            Operation::DeleteAndRestore(camera) => self.delete_and_restore(&self.folder(camera)).await,
            Operation::Transfer { camera, tool, bucket } => {
                let Some(from) = self.some_subfolder(camera) else { return };
                let to = self.new_subfolder(&format!("{bucket}/chosen/"));
                self.transfer_on_full_card(tool, &from, &to).await;
            }
            Operation::OtherFiles => {
                let evictable = self.model.history_bytes().saturating_sub(self.model.limit_bytes());
                self.set_other_bytes(self.system_bytes + evictable / 2).await;
                self.set_other_bytes(self.system_bytes).await;
            }
            Operation::ReplaceBoard => {
                self.set_other_bytes(self.system_bytes).await;
                self.boards.begin_replacement(SLOW_LINK_MEGABITS_PER_S).await;
                self.upload_until(Boards::is_replaced).await;
                self.boards.end_slow_link();
            }
            Operation::BoardAway(camera) => {
                self.boards.stop_third().await;
                self.time_lapse(&[Upload::Day(camera)]).await;
                self.boards.bring_third_back().await;
            }
            Operation::Backup => self.back_up().await,
            Operation::ReturnAlbum => {
                let to = self.new_subfolder(&self.folder(Camera::Large));
                self.transfer_on_full_card(Tool::Move, &format!("{ALBUM}/chosen/"), &to).await;
            }
        }
    }

    async fn back_up(&mut self) {
        self.set_other_bytes(self.system_bytes).await;
        let home = self.boards.cluster.path().to_owned();
        let addresses = self.boards.cluster.addresses();
        let dir = home.join("backup").display().to_string();
        let backup = std::thread::spawn(move || e2e::client(&home, &["--addr", &addresses, "backup", &dir]));

        self.upload_until(async |_| backup.is_finished()).await;
        let output = backup.join().unwrap();
        assert!(output.status.success(), "{}", e2e::output_text(&output));
    }

    async fn upload_until(&mut self, is_done: impl AsyncFn(&Boards) -> bool) {
        let folder = self.new_subfolder(&self.folder(Camera::Small));
        for _ in 0..PICTURES_MEANWHILE_MAX {
            self.put_new(&folder, SMALL_BYTES).await;
            tokio::time::sleep(CAMERA_PAUSE).await;
            if is_done(&self.boards).await {
                return self.boards.settle().await;
            }
        }
        panic!("the operation does not end");
    }

    fn picture_bytes(&self, camera: Camera) -> u64 {
        match camera {
            Camera::Small => SMALL_BYTES,
            Camera::Large => self.large_bytes,
        }
    }

    fn check_history(&self) {
        let found = self.boards.list();
        println!(
            "       history {} kB, in the model {} kB; free {} kB, in the model {} kB",
            checks::history_bytes(&found) / 1_000,
            self.model.history_bytes() / 1_000,
            self.boards.free_bytes() / 1_000,
            self.model.free_bytes() / 1_000,
        );
        checks::history_is_kept(&self.model, &found).unwrap();
    }

    async fn set_other_bytes(&mut self, bytes: u64) {
        self.model.set_other_bytes(bytes);
        self.boards.set_other_bytes(bytes).await;
        self.boards.settle().await;
    }

    async fn time_lapse(&mut self, uploads: &[Upload]) {
        self.model.set_other_bytes(0);
        self.boards.set_other_bytes(0).await;
        // Otherwise the node might judge the first uploads by its last look at the full card.
        self.boards.restart().await;

        for upload in uploads {
            self.upload(*upload).await;
        }

        self.boards.restart().await;
        self.set_other_bytes(self.system_bytes).await;
    }

    async fn upload(&mut self, upload: Upload) {
        match upload {
            Upload::Day(camera) => self.upload_day(camera, &self.folder(camera)).await,
            Upload::ImportedDay(camera) => {
                let from = self.new_subfolder(&format!("{ALBUM}/"));
                self.upload_day(camera, &from).await;
                self.transfer(Tool::Move, &from, &self.folder(camera), self.boards.list()).await;
            }
            Upload::Ftp => {
                for _ in 0..FTP_CLIPS {
                    self.upload_by_ftp(FTP_PICTURES_PER_CLIP, LARGE_BYTES);
                }
            }
            Upload::Video => self.put_new(&self.folder(Camera::Large), VIDEO_BYTES).await,
            Upload::Webcam { camera, bucket } => {
                for _ in 0..DAY_BYTES / self.picture_bytes(camera) {
                    self.put(&format!("{bucket}/snapshot-{bucket}.jpg"), self.picture_bytes(camera)).await;
                }
            }
        }
    }

    async fn upload_day(&mut self, camera: Camera, folder: &str) {
        for _ in 0..DAY_BYTES / SUBFOLDER_BYTES {
            let subfolder = self.new_subfolder(folder);
            for _ in 0..SUBFOLDER_BYTES / self.picture_bytes(camera) {
                self.put_new(&subfolder, self.picture_bytes(camera)).await;
            }
            for _ in 0..TINY_PER_SUBFOLDER {
                self.put_new(&subfolder, TINY_BYTES).await;
            }
        }
    }

    async fn upload_live(&mut self) {
        self.set_other_bytes(self.system_bytes).await;
        let folder = self.new_subfolder(&self.folder(Camera::Large));
        for bytes in [TINY_BYTES, SMALL_BYTES, self.large_bytes] {
            self.put_new(&folder, bytes).await;
        }
        self.upload_by_ftp(1, TINY_BYTES);
        self.boards.settle().await;
    }

    /// Uploads pictures under a temporary name, and one clip in pieces.
    fn upload_by_ftp(&mut self, pictures: usize, clip_bytes: u64) {
        let folder = self.new_subfolder(&self.folder(Camera::Small));
        let temporary = format!("{folder}upload.tmp");
        for _ in 0..pictures {
            let key = format!("{folder}{:06}.jpg", self.next_number());
            let content = self.new_content(SMALL_BYTES);
            self.boards.ftp_and_rename(&temporary, &key, content);
            assert!(self.model.put(&temporary, SMALL_BYTES));
            assert!(self.model.rename(&temporary, &key));
        }

        let key = format!("{folder}{:06}.mp4", self.next_number());
        let piece_bytes = clip_bytes / CLIP_PIECES;
        let pieces: Vec<Bytes> = (0..CLIP_PIECES).map(|_| self.new_content(piece_bytes)).collect();
        self.boards.ftp_in_pieces(&key, &pieces);
        for count in 1..=CLIP_PIECES {
            assert!(self.model.put(&key, count * piece_bytes));
        }
    }

    async fn put_new(&mut self, folder: &str, bytes: u64) {
        let key = format!("{folder}{:06}.jpg", self.next_number());
        self.put(&key, bytes).await;
    }

    async fn put(&mut self, key: &str, bytes: u64) {
        let content = self.new_content(bytes);
        self.boards.put(key, content).await;
        assert!(self.model.put(key, bytes), "the model refuses {key}");
    }

    /// Lets the other files take all space but that for the records of the folder's files. Returns all files.
    async fn leave_room_for_records(&mut self, folder: &str) -> Listing {
        let files = keys_in(&self.boards.list(), folder).len();
        let free = FULL_FREE_BYTES + checks::room_for_records(files);
        self.set_other_bytes(self.boards.other_bytes() + self.boards.free_bytes() - free).await;
        self.boards.list()
    }

    async fn check_nothing_is_evicted(&self, expected: &Listing) {
        self.boards.settle().await;
        checks::nothing_is_evicted(expected, &self.boards.list()).unwrap();
    }

    async fn transfer_on_full_card(&mut self, tool: Tool, from: &str, to: &str) {
        let before = self.leave_room_for_records(from).await;
        let expected = self.transfer(tool, from, to, before).await;
        self.check_nothing_is_evicted(&expected).await;
    }

    /// Moves or copies a folder, and returns what the listing should be afterwards. A file that the boards
    /// have evicted already stays in its place in the model, where it is the next to be evicted.
    async fn transfer(&mut self, tool: Tool, from: &str, to: &str, mut listing: Listing) -> Listing {
        let keys = keys_in(&listing, from);
        println!("       {} files from {from} to {to}", keys.len());

        for key in &keys {
            let target = key.replacen(from, to, 1);
            listing.insert(target.clone(), listing[key]);
            if tool != Tool::Copy {
                listing.remove(key);
            }
            match tool {
                Tool::Move => _ = self.model.rename(key, &target),
                Tool::Copy => _ = self.model.copy(key, &target),
                Tool::S3CopyAndDelete => {
                    self.boards.copy_and_delete(key, &target).await;
                    self.model.copy(key, &target);
                    self.model.delete(key);
                }
            }
        }

        if !keys.is_empty() && tool != Tool::S3CopyAndDelete {
            self.boards.command(&[if tool == Tool::Move { "mv" } else { "cp" }, from, to]);
        }
        listing
    }

    async fn delete_and_restore(&mut self, folder: &str) {
        let before = self.leave_room_for_records(folder).await;
        let keys = keys_in(&before, folder);
        println!("       {} files in {folder}", keys.len());
        if keys.is_empty() {
            return;
        }

        self.boards.command(&["rm", "-r", folder, "--yes"]);
        assert!(keys_in(&self.boards.list(), folder).is_empty(), "files are left in {folder}");
        self.boards.settle().await;
        self.boards.command(&["trash", "restore", folder]);

        for key in &keys {
            self.model.delete(key);
            self.model.restore(key);
        }
        self.check_nothing_is_evicted(&before).await;
    }

    /// Picks a random subfolder of the camera. Returns `None` if all of them were evicted.
    fn some_subfolder(&mut self, camera: Camera) -> Option<String> {
        let folder = self.folder(camera);
        let keys = keys_in(&self.boards.list(), &folder);
        let parents = keys.iter().filter_map(|key| Some(&key[..=key.rfind('/')?]));
        let subfolders: Vec<&str> = parents.filter(|parent| *parent != folder).collect();
        (!subfolders.is_empty()).then(|| self.random.pick(&subfolders).to_owned())
    }

    fn folder(&self, camera: Camera) -> String {
        self.folders[camera as usize].clone()
    }

    fn new_subfolder(&mut self, parent: &str) -> String {
        format!("{parent}{:06}/", self.next_number())
    }

    /// Returns unique bytes. They do not begin with a JPEG marker, so they cannot count as a truncated
    /// picture.
    fn new_content(&mut self, bytes: u64) -> Bytes {
        [&[0], &Noise::new(self.next_number(), bytes - 1).into_bytes()[..]].concat().into()
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}

fn keys_in(listing: &Listing, folder: &str) -> Vec<String> {
    listing.keys().filter(|key| key.starts_with(folder)).cloned().collect()
}
