//! Finds the memory of the machine or container.

use std::path::{Path, PathBuf};
use std::{fs, iter};

use crate::{limits, platform};

/// Returns the memory limit of the process's container, or else the machine's memory, in bytes.
pub fn default_memory_limit() -> usize {
    let bytes = read_memory_limit(Path::new("/")).or_else(platform::physical_memory_bytes);
    usize::try_from(bytes.unwrap_or(limits::MEMORY_BYTES_ASSUMED)).unwrap_or(usize::MAX)
}

/// Returns the resident memory of this process in bytes, or `None` without Linux's `/proc`.
pub(crate) fn resident_bytes() -> Option<usize> {
    usize::try_from(read_size(Path::new("/proc/self/status"), "VmRSS:")?).ok()
}

/// Returns, in bytes, the size after `label` in a file of `/proc`.
fn read_size(file: &Path, label: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    let size = text.lines().find_map(|line| line.strip_prefix(label))?;
    Some(size.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()? << 10)
}

/// Returns the machine's memory in bytes, or the lowest cgroup limit of this process if that is smaller.
/// Returns `None` without Linux's `/proc`. `root` is the root of the file system, which tests replace.
fn read_memory_limit(root: &Path) -> Option<u64> {
    let physical_bytes = read_size(&root.join("proc/meminfo"), "MemTotal:");
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let cgroup_limits = groups.lines().flat_map(|line| cgroup_limit_files(root, line)).filter_map(|file| {
        // Without a limit, cgroup v2 has "max", which does not parse, and v1 has a number larger than any
        // machine's memory.
        fs::read_to_string(file).ok()?.trim().parse::<u64>().ok()
    });
    cgroup_limits.chain(physical_bytes).min()
}

/// Returns the memory limit files of the cgroup in one line of `/proc/self/cgroup`, and of all its ancestors.
/// In a container, the line may give the host's path, of which only the root exists.
fn cgroup_limit_files(root: &Path, line: &str) -> Vec<PathBuf> {
    let mut fields = line.splitn(3, ':').skip(1);
    let (Some(controllers), Some(group)) = (fields.next(), fields.next()) else { return Vec::new() };
    let (mount, files): (_, &[&str]) = match controllers {
        // Above `memory.high`, the kernel throttles the process.
        "" => ("sys/fs/cgroup", &["memory.max", "memory.high"]),
        controllers if controllers.split(',').any(|name| name == "memory") => {
            ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"])
        }
        _ => return Vec::new(),
    };
    let mount = root.join(mount);
    let groups = iter::successors(Some(Path::new(group.trim_start_matches('/'))), |group| group.parent());
    groups
        .flat_map(|group| files.iter().map(|file| mount.join(group).join(file)).collect::<Vec<_>>())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMINFO: (&str, &str) = ("proc/meminfo", "MemTotal:       16000000 kB\nMemFree: 1 kB\n");

    fn memory_limit_from_files(files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().expect("create a temporary directory");
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().expect("path has a parent")).expect("create directories");
            fs::write(path, text).expect("write the file");
        }
        read_memory_limit(root.path())
    }

    #[test]
    fn memory_limit_is_the_minimum_of_machine_and_cgroup_limits() {
        assert_eq!(memory_limit_from_files(&[]), None);
        assert_eq!(memory_limit_from_files(&[MEMINFO]), Some(16_000_000 << 10));
        let unlimited = [MEMINFO, ("proc/self/cgroup", "0::/"), ("sys/fs/cgroup/memory.max", "max\n")];
        assert_eq!(memory_limit_from_files(&unlimited), Some(16_000_000 << 10));
        let container = [MEMINFO, ("proc/self/cgroup", "0::/"), ("sys/fs/cgroup/memory.max", "268435456\n")];
        assert_eq!(memory_limit_from_files(&container), Some(256 << 20));
        let throttled = [&container[..], &[("sys/fs/cgroup/memory.high", "134217728\n")]].concat();
        assert_eq!(memory_limit_from_files(&throttled), Some(128 << 20));
        let service = [
            MEMINFO,
            ("proc/self/cgroup", "0::/system.slice/chronik.service\n"),
            ("sys/fs/cgroup/system.slice/chronik.service/memory.max", "max\n"),
            ("sys/fs/cgroup/system.slice/memory.max", "1073741824\n"),
        ];
        assert_eq!(memory_limit_from_files(&service), Some(1 << 30));
        let version_1 = [
            MEMINFO,
            ("proc/self/cgroup", "5:cpu,cpuacct:/docker/ab\n4:memory:/docker/ab\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "536870912\n"),
        ];
        assert_eq!(memory_limit_from_files(&version_1), Some(512 << 20));
    }

    #[test]
    fn system_reports_the_memory_size() {
        let bytes = platform::physical_memory_bytes().expect("a memory size");
        assert!(bytes >= read_memory_limit(Path::new("/")).unwrap_or(256 << 20), "{bytes}");
    }
}
