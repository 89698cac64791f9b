//! Links whose WebSockets end, with a paused clock.

use super::Link;
use super::connector::{Connector, State};
use super::wire::{WINDOW_BYTES, Wire};
use base::limits;
use futures::StreamExt;
use futures::channel::mpsc;
use lxd_member::error::Error;
use lxd_member::operations::Progress;
use lxd_member::operations::sockets::{Frame, Socket};
use std::future::pending;
use std::io::Cursor;
use std::time::Duration;
use tokio::io::{AsyncReadExt, duplex};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::io::InspectReader;
use tokio_util::sync::CancellationToken;

/// Returns both ends of a WebSocket. Each direction ends after this number of frames, and loses the others.
fn sockets(frames: [usize; 2]) -> [Socket; 2] {
    let (to_second, from_first) = mpsc::unbounded();
    let (to_first, from_second) = mpsc::unbounded();
    let end = |from: mpsc::UnboundedReceiver<Frame>, count, to: mpsc::UnboundedSender<Frame>| {
        let outgoing = futures::sink::unfold(to, async |to, frame| {
            let _ = to.unbounded_send(frame);
            Ok::<_, Error>(to)
        });
        Socket { incoming: from.take(count).boxed(), outgoing: Box::pin(outgoing) }
    };
    [end(from_second, frames[0], to_second), end(from_first, frames[1], to_first)]
}

/// Runs a side that sends `data`. Returns the bytes that it has read, up to `length`, or else the cause of its end.
async fn side(
    next: mpsc::UnboundedReceiver<Socket>,
    data: Vec<u8>,
    length: usize,
) -> Result<Vec<u8>, String> {
    let (from, arrived) = duplex(WINDOW_BYTES);
    let (count, read) = watch::channel(0);
    let from = InspectReader::new(from, move |data| count.send_modify(|n| *n += data.len() as u64));

    let served = tokio::spawn(async move {
        let mut connector = Connector::Waits(next.boxed());
        let mut socket = Some(connector.connect().await.unwrap());
        let mut wire = Wire::new(Box::new(Cursor::new(data)), arrived, read);
        connector
            .serve(
                &mut socket,
                &mut wire,
                &watch::Sender::new(State::New),
                limits::TRANSFER_INTERRUPTION_MAX,
            )
            .await
            .message
    });

    let mut bytes = Vec::new();
    from.take(length as u64).read_to_end(&mut bytes).await.unwrap();
    if bytes.len() == length { Ok(bytes) } else { Err(served.await.unwrap()) }
}

/// Runs both sides with the same data. They get a WebSocket with the next numbers of frames each second.
async fn run(data: &[u8], frames: Vec<[usize; 2]>) -> [Result<Vec<u8>, String>; 2] {
    let (first, to_first) = mpsc::unbounded();
    let (second, to_second) = mpsc::unbounded();
    tokio::spawn(async move {
        let mut seconds = tokio::time::interval(Duration::from_secs(1));
        for counts in frames {
            seconds.tick().await;
            let [one, other] = sockets(counts);
            let _ = (first.unbounded_send(one), second.unbounded_send(other));
        }
    });

    let [first, second] = [to_first, to_second].map(|to| side(to, data.to_vec(), data.len()));
    tokio::join!(first, second).into()
}

#[tokio::test(start_paused = true)]
async fn both_directions_resume_after_any_frame() {
    let period = Vec::from_iter(0..251);
    let data = period.repeat((WINDOW_BYTES + (3 << 20)) / period.len());
    let cuts = [[3, 9], [0, 5], [1, 1], [2, 40], [70, 2], [4, 4], [30, 31], [usize::MAX; 2]];

    for received in run(&data, cuts.to_vec()).await {
        assert!(received.unwrap() == data);
    }
}

#[tokio::test(start_paused = true)]
async fn connections_without_an_answer_do_not_prolong_an_interruption() {
    let started = Instant::now();
    let cuts = [vec![[3, 3]], vec![[0, 0]; 1000]].concat();

    for received in run(&[1; 1 << 20], cuts).await {
        assert_eq!(received.unwrap_err(), "The connection to the other server was lost");
    }
    assert_eq!(started.elapsed().as_secs() / 10, limits::TRANSFER_INTERRUPTION_MAX.as_secs() / 10);
}

#[tokio::test(start_paused = true)]
async fn a_side_that_has_never_answered_is_not_awaited() {
    let started = Instant::now();

    for received in run(&[1], vec![[0, 0]]).await {
        assert_eq!(received.unwrap_err(), "The connection to the other server was lost");
    }
    assert!(started.elapsed().is_zero());
}

#[tokio::test(start_paused = true)]
async fn a_side_that_has_stopped_reading_reports_its_own_error() {
    let progress = Progress::detached(CancellationToken::new());
    let [one, other] = sockets([usize::MAX; 2])
        .map(|socket| Connector::Waits(futures::stream::iter([socket]).boxed()));
    let send = async |link: Link| link.send_all(tokio::io::repeat(1)).await;
    let receive = async |link: Link| {
        drop(link.rest().await);
        let closed = link.unless_closed(pending::<()>());
        timeout(Duration::from_secs(1), closed).await.unwrap_err();
        Err(Error::invalid("The pool is full"))
    };

    let (sent, received) = tokio::join!(
        super::run(one, Duration::ZERO, &progress, send),
        super::run(other, Duration::ZERO, &progress, receive)
    );
    assert_eq!(received.unwrap_err().message, "The pool is full");
    assert_eq!(sent.unwrap_err().message, "The other server has failed: The pool is full");
}
