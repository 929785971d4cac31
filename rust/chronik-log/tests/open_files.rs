//! Tests that `FileDisk` removes, replaces and copies open files in the same way on every operating system.

use std::fs;
use std::sync::Arc;

use bytes::Bytes;
use chronik_log::disk::{Disk, DiskFile, FileDisk};
use tempfile::TempDir;

const DIR: &str = "p";

fn open_disk() -> (TempDir, FileDisk) {
    let root = tempfile::tempdir().unwrap();
    let disk = FileDisk::open(root.path()).unwrap();
    disk.create_dir(DIR).unwrap();
    (root, disk)
}

fn create(disk: &FileDisk, name: &str, content: &'static str) -> Arc<dyn DiskFile> {
    let file = disk.create(DIR, name).unwrap();
    file.append(&[content.into()]).unwrap();
    file
}

fn content(file: &Arc<dyn DiskFile>) -> Bytes {
    file.read_at(0, 0, usize::MAX).unwrap()
}

fn names_in(root: &TempDir) -> Vec<String> {
    let entries = fs::read_dir(root).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn directories_are_synced_and_free_space_is_known() {
    let (_root, disk) = open_disk();
    assert!(disk.supports_directory_sync());
    disk.sync_dir(DIR).unwrap();
    assert!((1..disk.volume_bytes().unwrap().unwrap()).contains(&disk.available_bytes().unwrap().unwrap()));
}

#[test]
fn removed_open_file_stays_readable_and_frees_its_name() {
    let (root, disk) = open_disk();
    let old = create(&disk, "file", "old");
    disk.remove(DIR, "file").unwrap();
    assert!(disk.list(DIR).unwrap().is_empty());
    assert_eq!(content(&create(&disk, "file", "new")), "new");
    assert_eq!(content(&old), "old");
    drop(old);
    assert_eq!(names_in(&root), [DIR]);
}

#[test]
fn rename_replaces_an_open_file() {
    let (root, disk) = open_disk();
    let (old, _new) = (create(&disk, "file", "old"), create(&disk, "temporary", "new"));
    disk.rename(DIR, "temporary", "file").unwrap();
    assert_eq!(disk.list(DIR).unwrap(), ["file"]);
    assert_eq!(content(&disk.open(DIR, "file").unwrap()), "new");
    assert_eq!(content(&old), "old");
    drop(old);
    assert_eq!(names_in(&root), [DIR]);
}

#[test]
fn directory_with_an_open_file_is_removed() {
    // The larger directory is removed in the background.
    for length in [3, 32 << 20] {
        let (root, disk) = open_disk();
        let file = create(&disk, "file", "old");
        file.write_at(length, b"end").unwrap();
        disk.remove_dir(DIR).unwrap();
        assert!(disk.list_dirs().unwrap().is_empty());
        disk.wait_for_removals();
        assert_eq!(file.read_at(length, 3, 3).unwrap(), "end");
        drop(file);
        assert!(names_in(&root).is_empty());
    }
}

#[test]
fn overwriting_does_not_change_another_hard_link() {
    let (root, disk) = open_disk();
    let buffers = [1, 0, 700_000, 9, 200_000, 200_001].map(|length| Bytes::from(vec![length as u8; length]));
    let file = disk.create(DIR, "file").unwrap();
    file.append(&buffers).unwrap();
    let (path, link) = (root.path().join(DIR).join("file"), root.path().join("link"));
    fs::hard_link(&path, &link).unwrap();
    file.write_at(0, b"x").unwrap();
    assert!(fs::read(link).unwrap() == buffers.concat());
    assert!(fs::read(path).unwrap() == [b"x", &buffers.concat()[1..]].concat());
}

#[cfg(windows)]
#[test]
fn interrupted_replacement_leaves_the_old_or_the_new_file() {
    let (root, _) = open_disk();
    for (path, content) in [
        ("p+undone+0123456789abcdef.replaced", "old"),
        ("p+done+0123456789abcdef.replaced", "old"),
        ("p/done", "new"),
        ("removed+file+0123456789abcdef.replaced", "old"),
        ("0123456789abcdef.deleted", "old"),
        ("notes.deleted", "belongs to the user"),
    ] {
        fs::write(root.path().join(path), content).unwrap();
    }
    let disk = FileDisk::open(root.path()).unwrap();
    assert_eq!(content(&disk.open(DIR, "undone").unwrap()), "old");
    assert_eq!(content(&disk.open(DIR, "done").unwrap()), "new");
    assert_eq!(names_in(&root), ["notes.deleted", DIR]);
}

#[cfg(windows)]
#[test]
fn file_that_another_program_holds_is_reported_and_kept() {
    use std::os::windows::fs::OpenOptionsExt;

    let (root, disk) = open_disk();
    drop((create(&disk, "file", "old"), create(&disk, "temporary", "new")));
    let scanner = fs::File::options().read(true).share_mode(0).open(root.path().join("p/file")).unwrap();
    for result in [disk.remove(DIR, "file"), disk.rename(DIR, "temporary", "file")] {
        let error = result.unwrap_err().to_string();
        assert!(error.contains("close the program that has the file open"), "{error}");
    }
    drop(scanner);
    assert_eq!(content(&disk.open(DIR, "file").unwrap()), "old");
}
