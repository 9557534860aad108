//! A leader that is stopped transfers leadership first, so clients of the other servers see no errors.

use crate::servers::{Server, free_address, until};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

fn is_leader(server: &Server) -> bool {
    let status = server.request("GET /status", "");
    let status = status.and_then(|status| serde_json::from_str::<Value>(&status).ok());
    status.is_some_and(|status| status["role"] == "leader")
}

#[test]
fn while_a_leader_stops_no_request_at_another_server_fails() {
    let directory = tempfile::tempdir().unwrap();
    let peers = [free_address(), free_address(), free_address()];
    let start = |id| Server::start(id, &directory.path().join(format!("n{id}")), &peers);
    let mut servers: Vec<Server> = (1..=3).map(start).collect();
    for server in &servers {
        server.put("before");
    }
    let leader = until("a server leads", || servers.iter().position(is_leader));
    let mut stopping = servers.remove(leader);
    kill(Pid::from_raw(stopping.child.id() as i32), Signal::SIGTERM).unwrap();
    let mut rounds_after_exit = 0;
    for number in 0.. {
        let body = format!(r#"{{"op":"put","key":"k{number}","value":"v"}}"#);
        for server in &servers {
            assert!(
                server.request("POST /v1/kv", &body).is_some(),
                "put {number}"
            );
        }
        rounds_after_exit += u32::from(stopping.child.try_wait().unwrap().is_some());
        if rounds_after_exit == 20 {
            break;
        }
    }
    assert!(stopping.child.wait().unwrap().success());
    assert!(servers.iter().any(is_leader));
}
