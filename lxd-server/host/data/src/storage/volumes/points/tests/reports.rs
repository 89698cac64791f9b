//! Tests of rounds whose source reports its writes.

use super::*;

/// Reports a write to the start of one block.
fn report(capture: &mut Capture, block: u64) {
    let mut ranges = ChangedRanges::default();
    let start = block * BLOCK_BYTES;
    ranges.insert("disk".as_ref(), Vec::from_iter(Some(start..start + 1)));
    capture.report(ranges);
}

#[tokio::test]
async fn a_write_between_a_report_and_its_pass_is_sent_with_the_next_report() {
    let pair = Pair::new();
    let disk = File::create(pair.path.join("disk")).unwrap();
    disk.set_len(4 * BLOCK_BYTES).unwrap();
    pair.round(1, None).await;

    disk.write_all_at(b"1", 0).unwrap();
    let mut capture = pair.begin(2, Some(1)).await;
    report(&mut capture, 0);
    disk.write_all_at(b"2", 2 * BLOCK_BYTES).unwrap();
    let mut sections = vec![section(&mut capture).await];

    report(&mut capture, 2);
    sections.push(last_section(&mut capture).await);
    pair.deliver(&sections).await.unwrap();
    pair.holder.settle(point(2)).await.unwrap();
    assert_eq!(pair.replica(2), describe(&pair.path));
}
