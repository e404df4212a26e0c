//! The caches that threads share: they give right results, and keep to their memory.

use std::sync::Arc;

use quorate_checker::state_space::slots::CacheMemory;
use quorate_checker::state_space::table::{Cache, Share};

/// Asks for the squares of these numbers. Returns how many were computed.
fn ask(cache: &Cache<u64, u64>, keys: std::ops::Range<u64>) -> usize {
    let mut computed = 0;
    for key in keys {
        let value = cache.get_or(key, |key| {
            computed += 1;
            key * key
        });
        assert_eq!(value, key * key);
    }
    computed
}

#[test]
fn a_thread_finds_what_another_one_has_computed() {
    let cache = Cache::new(Share::ANY, &Arc::default());
    assert_eq!(ask(&cache, 0..10), 10);
    let other = std::thread::scope(|scope| scope.spawn(|| ask(&cache, 0..20_000)).join());
    assert_eq!(other.ok(), Some(20_000 - 10));
    assert_eq!(ask(&cache, 0..20_000), 0);
}

#[test]
fn threads_that_write_at_once_get_right_results_from_a_cache_that_forgets() {
    let memory = Arc::new(CacheMemory::default());
    memory.set_limit(0);
    let cache = Cache::new(Share::ANY, &memory);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| ask(&cache, 0..50_000) + ask(&cache, 0..50_000));
        }
    });
    assert!(ask(&cache, 0..50_000) > 40_000);
    drop(cache);
    assert_eq!(memory.used(), 0);
}

#[test]
fn a_cache_keeps_its_share_and_follows_a_falling_limit() {
    let memory = Arc::new(CacheMemory::default());
    memory.set_limit(4 << 20);
    let cache = Cache::new(Share::one_in(4), &memory);
    ask(&cache, 0..200_000);
    assert!((512 << 10..=1 << 20).contains(&memory.used()), "{}", memory.used());
    memory.set_limit(128 << 10);
    ask(&cache, 200_000..300_000);
    assert!(memory.used() <= 128 << 10, "{}", memory.used());
}
