//! Tests of pauses that leave out the quiet directories.

use super::*;

/// A moment of a round at which the instance runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Time {
    BeforePause,
    AfterPause,
}

/// Runs a round with `edit` around its pauses, and checks that the replica has the files of the last one. Returns the
/// number of pauses.
async fn round(pair: &Pair, number: i64, mut edit: impl FnMut(Time)) -> usize {
    let mut capture = pair.begin(number, Some(number - 1)).await;
    let mut sections = vec![section(&mut capture).await];
    capture.skip_quiet().await.unwrap();

    let expected = loop {
        edit(Time::BeforePause);
        capture.fix().await.unwrap();
        let files = describe(&pair.path);

        edit(Time::AfterPause);
        let is_complete = capture.confirm().await.unwrap();
        sections.push(section(&mut capture).await);
        if is_complete {
            break files;
        }
        capture.reopen();
    };

    capture.finish().await.unwrap();
    pair.deliver(&sections).await.unwrap();
    pair.holder.settle(point(number)).await.unwrap();
    assert_eq!(pair.replica(number), expected);
    sections.len() - 1
}

/// Returns a replicated volume in which `busy/file` has changed, but not `quiet/deep/file`.
async fn prepare() -> Pair {
    let pair = Pair::new();
    for directory in ["busy", "quiet/deep"] {
        fs::create_dir_all(pair.path.join(directory)).unwrap();
        fs::write(pair.path.join(directory).join("file"), "old").unwrap();
    }

    pair.round(1, None).await;
    fs::write(pair.path.join("busy/file"), "changed").unwrap();
    pair
}

#[tokio::test]
async fn only_a_change_in_a_quiet_directory_needs_a_second_pause() {
    type Edit = fn(&Path) -> io::Result<()>;
    let cases: [(Edit, usize); 8] = [
        (|at| fs::write(at.join("busy/file"), "new"), 1),
        (|at| fs::create_dir_all(at.join("busy/new/deep")), 1),
        (|at| fs::write(at.join("quiet/deep/file"), "new"), 2),
        (|at| fs::write(at.join("quiet/new"), "new"), 2),
        (|at| fs::remove_file(at.join("quiet/deep/file")), 2),
        (|at| fs::rename(at.join("busy/file"), at.join("quiet/deep/file")), 2),
        (|at| fs::hard_link(at.join("quiet/deep/file"), at.join("busy/link")), 2),
        (|at| fs::remove_dir_all(at.join("quiet")).and(fs::create_dir(at.join("quiet"))), 2),
    ];

    for (number, (edit, expected)) in cases.into_iter().enumerate() {
        for time in [Time::BeforePause, Time::AfterPause] {
            let pair = prepare().await;
            let mut pending = Some(edit);
            let pauses = round(&pair, 2, |now| {
                if let Some(edit) = pending.take_if(|_| now == time) {
                    edit(&pair.path).unwrap();
                }
            });

            assert_eq!(pauses.await, expected, "case {number}, {time:?}");
        }
    }
}

#[tokio::test]
async fn a_point_with_unconfirmed_directories_cannot_be_finished() {
    let pair = prepare().await;
    let mut capture = pair.begin(2, Some(1)).await;
    section(&mut capture).await;
    capture.skip_quiet().await.unwrap();
    capture.fix().await.unwrap();
    section(&mut capture).await;

    assert!(matches!(capture.finish().await, Err(Error::Interrupted)));
}

async fn edit_around_pauses(seed: u64) {
    let pair = Pair::new();
    for path in ["a/a/a", "a/a b", "a b/a"] {
        fs::create_dir_all(pair.path.join(path)).unwrap();
    }
    let mut editor = Editor { root: pair.path.clone(), random: StdRng::seed_from_u64(seed) };
    editor.edit(12);
    pair.round(1, None).await;

    for number in 2..8 {
        assert!(round(&pair, number, |_| editor.edit(2)).await <= 2);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn a_replica_has_the_files_of_the_last_pause(seed: u64) {
        tokio::runtime::Runtime::new().unwrap().block_on(edit_around_pauses(seed));
    }
}
