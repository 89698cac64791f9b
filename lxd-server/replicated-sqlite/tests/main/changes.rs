//! The history of changed rows, and the tables that closures use.

use crate::cluster::{Cluster, SCHEMA, add, number, within};
use futures::FutureExt;
use replicated_sqlite::{Changed, Db, Error, Options, Rows, Tx};

fn keys<const N: usize>(keys: [i64; N]) -> Rows {
    Rows::Keys(keys.into())
}

fn tables<const N: usize>(all: [(&str, Rows); N]) -> Changed {
    Changed::Tables(all.map(|(name, rows)| (name.to_owned(), rows)).into())
}

/// Runs statements, and returns their changes.
async fn changes_of(db: &Db, sql: &str) -> Changed {
    let cursor = db.cursor();
    db.execute(sql).await.unwrap();
    db.changed_since(cursor, |_| true)
}

async fn catch_up(db: &Db) {
    db.read(|_| Ok::<_, Error>(())).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_publishes_its_keys_and_cascades_before_it_returns() {
    let cluster = Cluster::start(2, Options::default()).await;
    let db = cluster.db(2);
    catch_up(&db).await;

    for (sql, expected) in [
        ("INSERT INTO people VALUES (1, 'a'), (2, 'b')", tables([("people", keys([1, 2]))])),
        ("INSERT INTO pets VALUES (7, 1, 'c')", tables([("pets", keys([7]))])),
        ("UPDATE people SET name = 'd' WHERE id = 2", tables([("people", keys([2]))])),
        ("UPDATE people SET id = 3 WHERE id = 2", tables([("people", keys([2, 3]))])),
        ("UPDATE people SET name = name", tables([])),
        ("DELETE FROM people WHERE id = 1", tables([("people", keys([1])), ("pets", keys([7]))])),
        ("INSERT INTO counters VALUES ('e', 1)", tables([("counters", Rows::All)])),
    ] {
        assert_eq!(changes_of(&db, sql).await, expected, "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gap_only_concerns_its_table_and_earlier_cursors() {
    let cluster = Cluster::start(1, Options::default()).await;
    let db = cluster.db(1);

    let many = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1025)
        INSERT INTO people SELECT i, 'p' || i FROM n; INSERT INTO pets VALUES (7, 1, 'a')";
    assert_eq!(changes_of(&db, many).await, tables([("people", Rows::All), ("pets", keys([7]))]));

    let one = "DELETE FROM people WHERE id = 5";
    assert_eq!(changes_of(&db, one).await, tables([("people", keys([5]))]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_step_changes_everything() {
    let cluster = Cluster::start(1, Options::default()).await;
    let db = cluster.db(1);
    let cursor = db.cursor();

    db.migrate(&[SCHEMA, "ALTER TABLE pets ADD COLUMN age INTEGER"]).await.unwrap();
    assert_eq!(db.changed_since(cursor, |_| false), Changed::Everything);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_changes_everything() {
    let options = Options { snapshot_every: 50, entries_kept: 10, ..Options::default() };
    let mut cluster = Cluster::start(1, options).await;
    for _ in 0..150 {
        cluster.db(1).write(|tx| add(tx, "a", 1)).await.unwrap();
    }

    cluster.open(2).await;
    let db = cluster.db(2);
    let cursor = db.cursor();
    within(cluster.db(1).add_learner(2, cluster.address(2))).await.unwrap();
    within(db.applied_after(150)).await;

    assert!(cluster.dir(2).join("snapshot.db").exists());
    assert_eq!(db.changed_since(cursor, |_| false), Changed::Everything);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_only_wakes_for_the_tables_of_its_statements() {
    let cluster = Cluster::start(1, Options::default()).await;
    let db = cluster.db(1);
    let count = |tx: &mut Tx<'_>| {
        let sql = "SELECT count(*) FROM pets JOIN People USING (id)";
        let (counted, used) = tx.record_tables(|tx| number(tx, sql));
        counted.map(|_| used)
    };

    let cursor = db.cursor();
    let used = db.read_local(count).await.unwrap();
    let wakes =
        || db.wait_for_change(cursor, |table| used.contains(table)).now_or_never().is_some();

    db.write(|tx| add(tx, "a", 1)).await.unwrap();
    assert!(!wakes());

    db.execute("INSERT INTO people VALUES (1, 'a')").await.unwrap();
    assert!(wakes());
}
