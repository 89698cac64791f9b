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
async fn large_requests_are_compressed() {
    let (link, mut far) = connect();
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

#[tokio::test(start_paused = true)]
async fn only_the_heartbeats_of_learners_are_spaced() {
    let ttl = Options::default().heartbeat;

    for (is_to_learner, expected) in [(false, Duration::ZERO), (true, ttl / 2)] {
        let (link, far) = connect();
        link.is_to_learner.store(is_to_learner, Ordering::Relaxed);
        tokio::spawn(answer_pings(far, || ()));

        let began = Instant::now();
        assert!(link.beat(Request::ReadIndex, ttl).await.is_ok());
        assert_eq!(began.elapsed(), expected);
    }
}

/// Plays the other member, and calls a function for each request.
async fn answer_pings(mut stream: DuplexStream, mut on_request: impl FnMut()) {
    while let Ok((number, _)) = frame::read::<(u64, Request)>(&mut stream).await {
        on_request();
        frame::write(&mut stream, &(number, Response::Pong)).await.unwrap();
    }
}

/// Returns whether the status would show the other member as connected.
fn is_connected(link: &Link) -> bool {
    let Contact { last, answered, .. } = link.contact();
    last.max(answered).is_some_and(|last| last.elapsed() < link.pace.silence())
}

/// Returns the pings of 40 intervals, during which the other member must count as connected.
async fn count_pings(joins_learners: bool, is_called: bool) -> u32 {
    let (link, far) = connect();
    link.joins_learners.store(joins_learners, Ordering::Relaxed);
    link.up().await.ok().unwrap();

    let mut count = 0;
    let answers = answer_pings(far, || {
        count += 1;
        if is_called {
            link.called();
        }
    });
    let checks = async {
        let mut ticks = tokio::time::interval(link.pace.ping_interval() / 4);
        for _ in 0..160 {
            ticks.tick().await;
            assert!(is_connected(&link));
            assert!(link.contact().calls || !is_called);
        }
    };

    tokio::select! {
        () = answers => panic!("the stream was closed"),
        () = checks => {}
    }
    count
}

#[tokio::test(start_paused = true)]
async fn only_learners_that_reach_each_other_omit_pings() {
    assert_eq!(count_pings(true, true).await, 10);
    assert_eq!(count_pings(false, true).await, 39);
    assert!(count_pings(true, false).await > 30);
}

#[tokio::test(start_paused = true)]
async fn a_silent_learner_is_disconnected_after_two_silence_periods() {
    let (link, mut far) = connect();
    link.joins_learners.store(true, Ordering::Relaxed);
    let (number, _): (u64, Request) = frame::read(&mut far).await.unwrap();
    frame::write(&mut far, &(number, Response::Pong)).await.unwrap();
    link.called();

    let limit = 2 * link.pace.silence() + Duration::from_millis(10);
    assert!(timeout(limit, std::future::pending::<()>()).await.is_err());
    assert!(!is_connected(&link));
}
