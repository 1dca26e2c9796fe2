//! Settings, and the errors for wrong ones.

use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::{program, run};

#[test]
fn usage_errors_say_what_was_probably_meant() {
    for (args, error) in [
        (vec!["tpo"], "error: unrecognized subcommand 'tpo'; 'top' is similar (see --help)\n"),
        (
            vec!["dcotor"],
            "error: unrecognized subcommand 'dcotor'; a similar subcommand exists: 'doctor' (see --help)\n",
        ),
        (vec!["kv", "gte", "a"], "error: unrecognized subcommand 'gte'; 'get' is similar (see --help)\n"),
        (
            vec!["--drnes", "3"],
            "error: unexpected argument '--drnes' found; a similar argument exists: '--drones' (see --help)\n",
        ),
        (vec!["--secure", "1"], "error: --secure takes its value after an equals sign: write --secure=1\n"),
        (
            vec!["up", "--drones", "0", "--chaos", "0"],
            "error: --chaos takes its value after an equals sign: write --chaos=0\n",
        ),
        (
            vec!["up", "--drones", "10000"],
            "error: DRONE_POOL_MAX (--drones): got \"10000\": a whole number from 0 to 5000 is expected; help: Simulated drones, at most 5000; 0 runs no simulator, for a fleet of real drones\n",
        ),
    ] {
        assert_eq!(run(&mut program(&args)), (String::new(), error.to_owned(), Some(2)), "{args:?}");
    }
}

#[test]
fn a_service_in_one_process_is_not_told_of_flags_that_are_not_there() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().join("data").display().to_string();
    let up = ["up", "--port-base", "0", "--data-dir", &folder];
    let (_, error, code) = run(program(&up).env("GRID_ROWS", "0"));
    assert_eq!(code, Some(1));
    assert!(error.contains("GRID_ROWS: got \"0\"") && !error.contains("--grid-rows"), "{error}");
    let mode = std::fs::metadata(&folder).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700, "its data are the owner's");
}

#[test]
fn settings_that_are_passed_on_to_the_services_are_checked_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let up = ["up", "--port-base", "0", "--data-dir", folder.path().to_str().unwrap()];
    for (variable, flag) in [("AUTO_ASSIGN", "--auto-assign"), ("SERVICE_MEMORY", "--service-memory")] {
        let (_, error, code) = run(program(&up).args([flag, "some"]));
        assert_eq!(code, Some(2), "{error}");
        assert!(error.contains(&format!("{variable} ({flag}): got \"some\"")), "{error}");
        assert_eq!(run(program(&up).env(variable, "some")).1, error);
    }
}

#[test]
fn the_issuers_authority_comes_from_the_flag_or_else_the_variable() {
    let folder = tempfile::tempdir().unwrap();
    let up = ["up", "--secure", "--port-base", "0", "--data-dir", "data"];
    for (flags, missing) in [(&[][..], "variable.pem"), (&["--jwt-ca-file", "flag.pem"], "flag.pem")] {
        let mut command = program(&up);
        let (_, error, _) = run(command.args(flags).env("JWT_CA_FILE", "variable.pem").current_dir(&folder));
        assert!(error.contains("JWT_CA_FILE") && error.contains(missing), "{error}");
    }
}

#[test]
fn security_settings_without_an_effect_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let up = ["up", "--port-base", "0", "--data-dir", folder.path().to_str().unwrap()];
    // No machine has this address, so the program ends right after its warnings.
    let up = [&up[..], &["--bind", "192.0.2.1"]].concat();
    for variable in ["JWT_ISSUER", "JWT_AUDIENCE", "JWT_ROLES_CLAIM", "JWT_TENANT_CLAIM", "JWT_CA_FILE", "SECRET"] {
        let (_, log, _) = run(program(&up).env(variable, "some"));
        assert!(log.contains(&format!("{variable} has no effect")), "{log}");
        for (value, secure) in [("some", "0"), ("", "")] {
            let (_, log, _) = run(program(&up).env(variable, value).env("SECURE", secure));
            assert!(log.contains("192.0.2.1") && !log.contains("has no effect"), "{log}");
        }
    }
    let (_, log, _) = run(program(&up).args(["--secure", "--jwt-ca-file", "ca.pem"]));
    assert!(log.contains("JWT_CA_FILE has no effect without JWT_ISSUER"), "{log}");
}

#[test]
fn no_password_is_shown() {
    let url = "amqp://drone:s3cr3t@rabbitmq";
    let (help, ..) = run(program(&["--help"]).env("RABBIT_URL", url).env("RABBIT_PASS", "s3cr3t"));
    assert!(help.contains("RABBIT_PASS_FILE") && !help.contains("s3cr3t"), "{help}");
    let (_, error, code) = run(&mut program(&["up", url]));
    assert!(code == Some(2) && !error.contains("s3cr3t"), "{error}");
    let (said, ..) = run(program(&["top", "--once"]).env("LB_URL", "http://u:s3cr3t@127.0.0.1:1"));
    assert!(said.contains("http://u:***@127.0.0.1:1") && !said.contains("s3cr3t"), "{said}");
}

#[test]
fn top_looks_where_the_system_was_moved_to() {
    let (said, _, code) = run(program(&["top", "--once", "--interval", "0.01"]).env("PORT_BASE", "64000"));
    assert!(code == Some(4) && said.contains("http://127.0.0.1:64080") && !said.contains(":8080"), "{said}");
    let (_, error, code) = run(program(&["kv", "get", "a"]).env("PORT_BASE", "0"));
    assert!(code == Some(4) && error.contains("PORT_BASE"), "{error}");
}

/// A stand-in for the program `docker` that prints fixed answers.
fn docker(folder: &Path, ps: &str, volumes: &str) -> String {
    let path = folder.join("docker");
    let script = format!(
        "#!/bin/sh\ncase $1 in ps) printf '{ps}';; volume) printf '{volumes}';; compose) echo 2.40.3;; *) echo 28.5.1;; esac\n"
    );
    std::fs::write(&path, script).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    format!("{}:{}", folder.display(), std::env::var("PATH").unwrap())
}

#[test]
fn doctor_warns_of_a_shared_project_and_of_taken_ports() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("compose.yml"), "").unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let doctor = |path: &str| {
        let mut command = program(&["doctor", "--port-base", "64000"]);
        let command = command.current_dir(&folder).env("PATH", path).env("RABBIT_PORT", &port);
        run(command.env("COMPOSE_PROJECT_NAME", "shared")).0
    };
    let ps = "lb\\tshared-lb-1\\tExited (0)\\tshared\\t/home/ann/copy\\n";
    let said = doctor(&docker(folder.path(), ps, ""));
    assert!(said.contains("\"shared\" is also the Compose project of /home/ann/copy"), "{said}");
    assert!(said.contains("COMPOSE_PROJECT_NAME"), "{said}");
    assert!(said.contains(&format!("port {port} is taken")) && said.contains("RABBIT_PORT=N"), "{said}");
    let said = doctor(&docker(folder.path(), "", "shared_kvstore_a_data\\n"));
    assert!(said.contains("\"shared\" has 1 volumes and no containers"), "{said}");
}
