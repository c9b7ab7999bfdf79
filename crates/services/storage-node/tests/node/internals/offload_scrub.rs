use mailstore::offload::PackId;
use mailstore::time::Timestamp;
use offload::OffloadTimes;
use offload::internals::is_due;

#[test]
fn each_pack_is_due_once_in_a_period() {
    let times = OffloadTimes::default();
    for id in [PackId::new(1, [7; 12]), PackId::new(2, [200; 12])] {
        let days = (0..180).map(|day| Timestamp(1_700_000_000_000).after(times.run_pause * day));
        assert_eq!(days.filter(|now| is_due(id, *now, times)).count(), 2);
    }
}
