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

/// Returns the times of all pings between two members during 40 intervals. The second member starts later by `offset`.
async fn pings_of_pair(take_turns: [bool; 2], offset: Duration) -> Vec<Instant> {
    let (first, from_first) = connect();
    tokio::time::advance(offset).await;
    let (second, from_second) = connect();
    first.joins_learners.store(take_turns[0], Ordering::Relaxed);
    second.joins_learners.store(take_turns[1], Ordering::Relaxed);

    let times = Mutex::new(Vec::new());
    let answers = futures::future::join(
        answer_pings(from_first, &second, &times),
        answer_pings(from_second, &first, &times),
    );
    let ended = tokio::time::timeout(40 * first.pace.ping_interval(), answers).await;
    assert!(ended.is_err(), "the streams were closed");

    for link in [first, second] {
        let answered = link.contact().answered.unwrap();
        assert!(answered.elapsed() < link.pace.silence(), "one direction is no longer checked");
    }
    times.into_inner().unwrap()
}

/// Plays the member that owns the link `back`, and records the times of the pings that it receives.
async fn answer_pings(mut stream: DuplexStream, back: &Link, times: &Mutex<Vec<Instant>>) {
    while let Ok((number, _)) = frame::read::<(u64, Request)>(&mut stream).await {
        back.called();
        lock(times).push(Instant::now());
        frame::write(&mut stream, &(number, Response::Pong)).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn only_learners_take_turns_with_their_pings_and_leave_no_long_silence() {
    let voters = ([false, false], 78..=82);
    let learners = ([true, true], 39..=44);
    let with_earlier_release = ([true, false], 58..=82);

    for (take_turns, expected) in [voters, learners, with_earlier_release] {
        for offset in [10, 120, 220, 250, 450].map(Duration::from_millis) {
            let times = pings_of_pair(take_turns, offset).await;
            assert!(expected.contains(&times.len()), "{take_turns:?} {offset:?}: {}", times.len());

            let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap();
            assert!(longest <= Options::default().silence() / 2, "{offset:?}: {longest:?}");
        }
    }
}
