//! An account whose slot moves to another group between two runs.

use mailstore::slots::SlotStep;
use mailstore::time::Timestamp;
use mailstore::{BlobId, GroupId};
use mailstore_engine::read;

use super::replica::{Operation, Replica, account};
use super::{block_on, repository};
use crate::archive::LogArchive;
use crate::save::{Progress, Scope};

pub(super) async fn flush(archive: &mut LogArchive, replica: &Replica) {
    archive.take(replica).await.expect("taken");
    archive.write(replica).await.expect("written");
}

#[test]
fn a_moved_account_is_restorable_before_and_after_the_move() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let (id, progress) = (account(1), Progress::default());
        let (source, target) = (Replica::in_cluster(Some(2)), Replica::in_cluster(Some(2)));
        source.act(id, &Operation::Append("before".to_owned(), 1));
        let mut archives = Vec::new();
        for (group, replica) in [(GroupId(1), &source), (GroupId(2), &target)] {
            let files = repository.group(group);
            let archive = LogArchive::open(files.clone(), replica).await.expect("opened");
            files.save(archive.line(), Scope::Group, replica, &progress).await.expect("saved");
            archives.push(archive);
            replica.wait(1_000);
        }
        target.step(id, SlotStep::Accept { from: GroupId(1) });
        source.step(id, SlotStep::Freeze { to: GroupId(2) });
        target.install(id, &source);
        source.step(id, SlotStep::Release { epoch: 2, to: GroupId(2) });
        target.step(id, SlotStep::Own);
        target.wait(10);
        target.act(id, &Operation::Append("after".to_owned(), 1));

        flush(&mut archives[0], &source).await;
        assert_eq!(repository.verify(None, &progress).await.expect("read"), [].into());
        let (released, _) = repository.account_at(id, None).await.expect("found");
        assert_eq!((released.group.0, released.is_truncated), (1, false));

        flush(&mut archives[1], &target).await;
        assert_eq!(repository.verify(None, &progress).await.expect("read"), [].into());
        for (at, group, messages) in [(Some(Timestamp(500)), 1, 1), (None, 2, 2)] {
            let (found, state) = repository.account_at(id, at).await.expect("found");
            let usage = read::account(&found.rows).expect("valid rows").expect("an account").usage;
            assert_eq!((found.group.0, usage.messages, found.is_truncated), (group, messages, false));
            let bodies = state.bodies(&[BlobId::of(b"before")]).await.expect("read");
            assert_eq!(bodies, [Some("before".into())]);
        }
    });
}

#[test]
fn run_stays_due_until_one_starts_after_the_move() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let (files, target, id) = (repository.group(GroupId(1)), Replica::default(), account(1));
        let open = async || LogArchive::open(files.clone(), &target).await.expect("opened");
        let mut archive = open().await;
        let line = archive.line();
        let save = async || {
            target.wait(1);
            let saved = files.save(line, Scope::Group, &target, &Progress::default()).await;
            saved.expect("saved").0
        };
        target.step(id, SlotStep::Accept { from: GroupId(2) });
        let before = save().await;
        target.step(id, SlotStep::Own);
        flush(&mut archive, &target).await;
        archive.record_run(line, &before);
        assert_eq!(archive.last_run(), None, "the run started before the move");
        assert_eq!(open().await.last_run(), None, "the next leader knows it too");

        let after = save().await;
        archive.record_run(line, &after);
        assert_eq!([archive.last_run(), open().await.last_run()], [Some(after.ended); 2]);
    });
}
