//! Tests of a link whose other end is played by the test.

use super::*;
use crate::options::Options;
use crate::transport::compression::tests::batch;
use tokio::io::DuplexStream;

/// Returns a connected link, and the other end of its stream.
fn connect() -> (Arc<Link>, DuplexStream) {
    let link = Arc::new(Link::new(2, "", watch::Sender::new(0), Pace::new(&Options::default())));
    let (near, far) = tokio::io::duplex(1 << 16);

    let connected = link.clone();
    tokio::spawn(async move { connected.converse(Box::new(near)).await });
    (link, far)
}

/// Makes a call, and answers it and the pings before it. Returns the requests as they arrived.
async fn exchange(link: &Link, far: &mut DuplexStream, request: Request) -> Vec<Request> {
    let mut arrived = Vec::new();
    let answer = async {
        while matches!(arrived.last(), None | Some(Request::Ping)) {
            let (number, request): (u64, Request) = frame::read(far).await.unwrap();
            frame::write(far, &(number, Response::Pong)).await.unwrap();
            arrived.push(request);
        }
    };

    let (response, ()) = tokio::join!(link.call(request, Duration::from_secs(1)), answer);
    assert!(response.is_ok());
    arrived
}

#[tokio::test(start_paused = true)]
async fn requests_are_only_compressed_after_an_offer() {
    let (link, mut far) = connect();
    exchange(&link, &mut far, Request::ReadIndex).await;
    let arrived = exchange(&link, &mut far, batch(32)).await;
    assert!(matches!(arrived[..], [Request::Submit(_)]));

    frame::write(&mut far, &compression::OFFER).await.unwrap();
    exchange(&link, &mut far, Request::ReadIndex).await;
    let arrived = exchange(&link, &mut far, batch(32)).await;
    assert!(matches!(arrived[..], [Request::Compressed(_)]));
}

#[tokio::test(start_paused = true)]
async fn a_link_that_is_busy_with_reads_still_sends_pings() {
    let (link, mut far) = connect();

    let mut arrived = Vec::new();
    for _ in 0..10 {
        arrived.extend(exchange(&link, &mut far, Request::ReadIndex).await);
        tokio::time::advance(link.pace.ping_interval() / 4).await;
    }
    assert!(arrived.iter().any(|request| matches!(request, Request::Ping)));
}
