//! Tests the output and the exit code of the server for valid and invalid configurations. No test here binds
//! a port.

use std::path::{Path, PathBuf};
use std::process::Output;

use crate::common::server_command;

fn utf8_lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn code_stdout_stderr(output: &Output) -> (Option<i32>, String, String) {
    (output.status.code(), utf8_lossy(&output.stdout), utf8_lossy(&output.stderr))
}

fn example_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples").join(name)
}

#[test]
fn example_files_are_valid_and_the_table_shows_the_source_of_each_setting() {
    for id in 1..=3 {
        let file = example_path(&format!("node{id}.toml"));
        let output = server_command()
            .args(["--check", "--config"])
            .arg(&file)
            .env("CHRONIK_DATA_DIR", "/nowhere")
            .output();
        let (code, table, errors) = code_stdout_stderr(&output.unwrap());
        assert_eq!((code, errors.as_str()), (Some(0), ""));
        let line = |name: &str| -> Vec<String> {
            let line = table
                .lines()
                .find(|line| line.starts_with(name))
                .unwrap_or_else(|| panic!("{name}\n{table}"));
            line.split("  ").map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
        };
        assert_eq!(line("node_id")[1..], [id.to_string(), format!("{}:2", file.display())]);
        assert_eq!(
            line("advertised")[1..],
            [format!("localhost:{}", 9091 + id), "this node's peer entry".into()]
        );
        assert_eq!(line("raft listener")[1], format!("127.0.0.1:{}", 5000 + id));
        assert_eq!(line("data_dir")[1..], ["/nowhere", "CHRONIK_DATA_DIR"]);
        assert_eq!(line("durability")[1..], ["fsync", "default"]);
    }
}

#[test]
fn standalone_reads_config_path_from_environment_and_flag_overrides_node_id() {
    let output = server_command()
        .args(["standalone", "--check", "--node-id", "3"])
        .env("CHRONIK_CLUSTER_CONFIG", example_path("node1.toml"))
        .output();
    let (code, table, errors) = code_stdout_stderr(&output.unwrap());
    assert_eq!((code, errors.as_str()), (Some(0), ""));
    assert!(table.contains("localhost:9094"), "{table}");
}

#[test]
fn invalid_configuration_prints_one_line_per_error_and_exits_with_2() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("node.toml");
    std::fs::write(&file, "node_id = 9\nreplication_factor = \"many\"\ndurability = \"maybe\"\n").unwrap();
    let output = server_command().arg("--config").arg(&file).args(["--kafka-port", "99999"]).output();
    let (code, table, errors) = code_stdout_stderr(&output.unwrap());
    let name = file.display();
    assert_eq!((code, table.as_str()), (Some(2), ""));
    let mut lines: Vec<&str> = errors.lines().collect();
    lines.sort_unstable();
    assert_eq!(
        lines,
        [
            "--kafka-port: \"99999\" is not a valid port; expected a number from 0 to 65535".to_owned(),
            format!("{name}:2: replication_factor: \"many\" is not an integer from 1 to 32767"),
            format!("{name}:3: durability: \"maybe\" is not a durability mode; expected fsync or os"),
        ]
    );
}

#[test]
fn missing_config_file_error_names_the_source_of_the_path() {
    let output =
        server_command().arg("standalone").env("CHRONIK_CLUSTER_CONFIG", "/nowhere/node.toml").output();
    let (code, _, errors) = code_stdout_stderr(&output.unwrap());
    assert_eq!(code, Some(2));
    assert!(
        errors.starts_with("chronik-server: cannot read /nowhere/node.toml (from CHRONIK_CLUSTER_CONFIG): ")
    );
}

#[test]
fn help_and_version_go_to_standard_output() {
    let (code, help, _) = code_stdout_stderr(&server_command().arg("--help").output().unwrap());
    assert_eq!(code, Some(0));
    assert!(help.contains("CHRONIK_CLUSTER_CONFIG") && help.contains("--node-id"));
    let (code, version, _) = code_stdout_stderr(&server_command().arg("--version").output().unwrap());
    let expected = concat!("chronik-server ", env!("CARGO_PKG_VERSION"), "\nsupports cluster levels 8 to 9");
    assert_eq!((code, version.trim()), (Some(0), expected));
    assert_eq!(code_stdout_stderr(&server_command().arg("--nonsense").output().unwrap()).0, Some(2));
}

#[test]
fn closed_pipe_affects_neither_the_other_stream_nor_the_exit_code() {
    let closed_pipe = || {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        writer
    };
    // Nothing listens on port 1, so the health check fails.
    for arguments in
        ["--check", "--check --kafka-port x", "--config nowhere", "health --kafka-port 1", "--help"]
    {
        let program = || {
            let mut program = server_command();
            program.args(arguments.split(' '));
            program
        };
        let (code, output, errors) = code_stdout_stderr(&program().output().unwrap());
        let (code_with_closed_pipe, _, errors_alone) =
            code_stdout_stderr(&program().stdout(closed_pipe()).output().unwrap());
        assert_eq!((code_with_closed_pipe, &errors_alone), (code, &errors), "{arguments}");
        let (code_with_closed_pipe, output_alone, _) =
            code_stdout_stderr(&program().stderr(closed_pipe()).output().unwrap());
        assert_eq!((code_with_closed_pipe, &output_alone), (code, &output), "{arguments}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn check_fails_when_standard_output_is_full() {
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let (code, _, errors) =
        code_stdout_stderr(&server_command().arg("--check").stdout(full).output().unwrap());
    assert_eq!(code, Some(1));
    assert!(errors.contains("cannot print the configuration"), "{errors}");
}
