//! A stand-in for S3 that resets connections. It needs no MinIO.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use rstest::rstest;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::context::RepoContext;

/// When the store resets the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reset {
    BeforeWrite,
    AfterWrite,
}

#[derive(Default)]
struct Bucket {
    objects: BTreeMap<String, Vec<u8>>,
    /// What happens to the next conditional write of a point.
    reset: Option<Reset>,
}

struct Response {
    status: u16,
    headers: String,
    body: Vec<u8>,
}

impl Response {
    fn new(status: u16, body: &[u8]) -> Self {
        Self {
            status,
            headers: String::new(),
            body: body.to_vec(),
        }
    }
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

impl Bucket {
    /// Returns nothing to reset the connection.
    fn respond(&mut self, head: &str, body: Vec<u8>) -> Option<Response> {
        let target = head.split(' ').nth(1).unwrap().replace("%2F", "/");
        if let Some((_, query)) = target.split_once('?') {
            return Some(self.list(query));
        }
        let key = target.trim_start_matches("/backups/");
        if !head.starts_with("PUT") {
            return Some(self.read(key, header(head, "range")));
        }
        if header(head, "if-none-match").is_some() && self.objects.contains_key(key) {
            return Some(Response::new(412, b""));
        }
        let reset = self.reset.take_if(|_| key.contains("points/"));
        if reset != Some(Reset::BeforeWrite) {
            self.objects.insert(key.to_owned(), body);
        }
        reset.is_none().then(|| Response::new(200, b""))
    }

    fn read(&self, key: &str, range: Option<&str>) -> Response {
        let Some(content) = self.objects.get(key) else {
            return Response::new(404, b"");
        };
        let Some(range) = range.map(|range| range.trim_start_matches("bytes=")) else {
            return Response::new(200, content);
        };
        let (first, last) = range.split_once('-').unwrap();
        Response {
            headers: format!("content-range: bytes {range}/{}\r\n", content.len()),
            ..Response::new(
                206,
                &content[first.parse().unwrap()..=last.parse().unwrap()],
            )
        }
    }

    fn list(&self, query: &str) -> Response {
        let parameter = |name| query.split('&').find_map(|pair| pair.strip_prefix(name));
        let prefix = parameter("prefix=").unwrap_or_default();
        let after = parameter("start-after=").unwrap_or_default();
        let mut xml = String::from("<ListBucketResult>");
        for (key, content) in &self.objects {
            if key.starts_with(prefix) && key.as_str() > after {
                let size = content.len().to_string();
                xml.extend(["<Contents><Key>", key, "</Key><Size>", &size, "</Size>"]);
                xml += "<LastModified>2026-01-01T00:00:00Z</LastModified></Contents>";
            }
        }
        Response::new(200, (xml + "</ListBucketResult>").as_bytes())
    }
}

async fn serve(client: TcpStream, bucket: Arc<Mutex<Bucket>>) -> io::Result<()> {
    let mut client = BufReader::new(client);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if client.read_line(&mut head).await? == 0 {
            return Ok(());
        }
    }
    let length = header(&head, "content-length").map_or(0, |text| text.parse().unwrap());
    let mut body = vec![0; length];
    client.read_exact(&mut body).await?;
    let Some(Response {
        status,
        headers,
        body,
    }) = bucket.lock().respond(&head, body)
    else {
        return client.get_ref().set_zero_linger();
    };
    let start = format!(
        "HTTP/1.1 {status} -\r\n{headers}etag: \"1\"\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    let body = if head.starts_with("HEAD") {
        &[]
    } else {
        &body[..]
    };
    client.write_all(&[start.as_bytes(), body].concat()).await
}

async fn start() -> (RepoContext, Arc<Mutex<Bucket>>) {
    let mut context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    context.publish("S.a", "first").await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    context.location = String::from("s3://backups/nats");
    context.environment = vec![
        (
            "AWS_ENDPOINT_URL",
            format!("http://{}", listener.local_addr().unwrap()),
        ),
        ("AWS_ACCESS_KEY_ID", "key".into()),
        ("AWS_SECRET_ACCESS_KEY", "secret".into()),
        ("AWS_REGION", "test".into()),
    ];
    let bucket = Arc::<Mutex<Bucket>>::default();
    let shared = Arc::clone(&bucket);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(serve(client, Arc::clone(&shared)));
        }
    });
    (context, bucket)
}

#[rstest]
#[case(Reset::BeforeWrite)]
#[case(Reset::AfterWrite)]
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_commit_outlasts_a_reset(#[case] reset: Reset) {
    let (context, bucket) = start().await;
    bucket.lock().reset = Some(reset);
    context.add_point();
    assert_eq!(bucket.lock().reset, None);
    assert_eq!(context.numbers(), [1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn info_lists_the_points_of_a_bucket() {
    let (context, _bucket) = start().await;
    context.add_point();
    let info = context
        .bare_command(&["info", &context.location])
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&info.stdout).contains("has point 1"),
        "{info:?}"
    );
}
