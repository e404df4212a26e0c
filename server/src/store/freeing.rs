//! Frees large amounts of removed data on a thread of its own, so that no client waits for that.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use super::data::Data;

/// Freeing less takes about as long as a sync.
const LARGE_BYTES: u64 = 1 << 20;
/// The most states that wait. The caller frees any further one itself.
const MOST_WAITING: usize = 16;
/// How many milliseconds the thread waits for the readers of a state. The last holder frees it.
const PATIENCE: u32 = 1_000;

static FREEING: LazyLock<SyncSender<Arc<Data>>> = LazyLock::new(|| {
    let (sender, states) = sync_channel::<Arc<Data>>(MOST_WAITING);
    // Without a thread, sending fails.
    let _ = std::thread::Builder::new().name("freeing".to_owned()).spawn(|| free_all(states));
    sender
});

fn free_all(states: Receiver<Arc<Data>>) {
    for state in states {
        for _ in 0..PATIENCE {
            if Arc::strong_count(&state) == 1 {
                break;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

/// Drops a state that has this successor. Returns whether the other thread does that.
pub(super) fn drop_state(before: Arc<Data>, after: &Data) -> bool {
    removes_much(&before, after) && FREEING.try_send(before).is_ok()
}

fn removes_much(before: &Data, after: &Data) -> bool {
    if before.bytes().saturating_sub(after.bytes()) >= LARGE_BYTES {
        return true;
    }

    // A copy may take the place of what was removed, so the total need not shrink.
    let mut databases = before.databases.iter().zip(&after.databases);
    databases.any(|(old, new)| new.discarded.wrapping_sub(old.discarded) >= LARGE_BYTES)
}

/// Has glibc merge the small blocks that were freed since the last call, as it does before a large allocation.
/// After a flush, it would otherwise merge millions at once, while a write in place keeps readers waiting.
pub(super) fn merge_freed_blocks() {
    std::hint::black_box(Vec::<u8>::with_capacity(4 << 10));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::record::KeyRecord;

    #[test]
    fn at_level_3_a_flush_visits_no_key_of_a_large_database_and_watchers_notice_it() {
        for (level, count, is_visited) in [(2, 5_000, true), (3, 9, true), (3, 5_000_u32, false)] {
            let mut data = Data { generation: 1, ..Data::default() };
            let keys = data.keys_mut(0);
            (0..count).for_each(|key| keys.put(KeyRecord::new(&key.to_le_bytes(), b"", None)));
            keys.clear(level);
            assert_eq!(
                (keys.len(), keys.bytes(), !keys.removed.used_slots().is_empty()),
                (0, 0, is_visited)
            );
            assert!(keys.has_changed(&[0; 4], 0, false), "the key came and went");
        }
    }

    #[test]
    fn only_a_large_removal_is_freed_elsewhere() {
        let mut data = Data::default();
        data.keys_mut(0).put(KeyRecord::new(b"key", &vec![0; 2 << 20], None));
        let after = |key: &[u8], bytes| {
            let mut after = data.clone();
            after.keys_mut(0).put(KeyRecord::new(key, &vec![1; bytes], None));
            after
        };
        let states = [after(b"other", 9), after(b"key", 2 << 20), Data::default()];
        assert_eq!(states.map(|it| drop_state(Arc::new(data.clone()), &it)), [false, true, true]);
    }
}
