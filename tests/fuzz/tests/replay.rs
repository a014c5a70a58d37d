//! Runs the targets again with valid input and with input that once caused a finding.

use std::{fs, path::Path};

/// The maximum number of files for each target. The corpus is in the repository, so it has to stay small.
const FILES_MAX: usize = 100;
const FILE_MAX_BYTES: u64 = 4 << 10;

#[test]
fn corpus_causes_no_findings() {
    for (name, target) in fuzz::TARGETS {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(name);
        let mut files: Vec<_> = fs::read_dir(&folder).unwrap().map(|item| item.unwrap().path()).collect();
        files.sort();
        assert!((1..=FILES_MAX).contains(&files.len()), "{name} has {} files", files.len());
        for file in files {
            assert!(file.metadata().unwrap().len() <= FILE_MAX_BYTES, "{} is large", file.display());
            println!("{}", file.display());
            target(&fs::read(&file).unwrap());
        }
    }
}

#[test]
fn every_target_has_its_program_and_every_corpus_its_target() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    for (name, _) in fuzz::TARGETS {
        assert!(
            here.join("libfuzzer/targets").join(name).with_extension("rs").exists(),
            "{name} has no program"
        );
    }
    for item in fs::read_dir(here.join("corpus")).unwrap() {
        let folder = item.unwrap().file_name();
        assert!(fuzz::TARGETS.iter().any(|(name, _)| folder == **name), "{} has no target", folder.display());
    }
}

#[test]
fn corpus_has_every_kind_of_command() {
    for kind in samples::Kind::ALL {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("corpus/command/{kind:?}"));
        let bytes =
            fs::read(&file).unwrap_or_else(|_| panic!("{kind:?} is missing; run the example `seeds`"));
        assert_eq!(samples::Kind::of(&replica::Command::decode(&bytes).unwrap().owned().operation), *kind);
    }
}
