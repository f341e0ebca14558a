//! Contexts that can't be used.

use serde_json::json;

use super::Server;

async fn start_with_login() -> Server {
    let configuration = "authorization { users = [ { user: me, password: s3cret } ] }";
    let server = Server::start(tempfile::tempdir().unwrap(), configuration).await;
    let context = json!({ "url": server.url, "user": "me", "pasword": "s3cret" });
    server.write_context("prod", &context);
    server
}

#[tokio::test]
async fn selected_context_that_is_missing_or_misspelt_is_named() {
    let server = start_with_login().await;
    for (name, cause) in [
        ("gone", "available contexts: prod"),
        ("prod", "unknown key `pasword`; did you mean `password`?"),
    ] {
        server.select_context(name);
        for (arguments, code) in [(&[][..], 2), (&["--server", &server.url], 14)] {
            let stderr = server.back_up(arguments, &[]).expect_code(code).stderr;
            let selected = format!("the selected nats context {name}");
            assert!(stderr.contains(&selected), "{stderr}");
            assert!(stderr.contains(cause), "{stderr}");
            assert!(!stderr.contains("s3cret"), "{stderr}");
        }
    }
}

#[tokio::test]
async fn keys_of_a_context_have_any_case() {
    let server = start_with_login().await;
    let context = json!({ "url": server.url, "User": "me", "PASSWORD": "s3cret" });
    server.write_context("prod", &context);
    let _done = server.back_up(&["--context", "prod"], &[]).expect_code(0);
}
