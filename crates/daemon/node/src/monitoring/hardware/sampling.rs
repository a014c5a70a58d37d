//! Samples the supply voltage, the latency of the disk and the backup timers. The service's sandbox has no
//! `vcgencmd`, so the voltage comes from the kernel's sensor.

use std::{
    fs,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use rules::board::{SENSORS, backup_timer_ms, voltage_alarm};
use tokio::{task::spawn_blocking, time::sleep};

use super::Hardware;
use crate::{monitoring::counters::Counters, shutdown::Shutdown};

const SYNC_PERIOD: Duration = Duration::from_secs(60);
/// One read every 2 s: the kernel asks the firmware that often, and shows only the last result.
const VOLTAGE_READS_PER_PERIOD: u32 = 30;

/// Records samples of the board in `hardware`. Runs as long as the node.
pub async fn watch_hardware(hardware: Arc<Hardware>, counts: Arc<Counters>, shutdown: Shutdown) {
    while !shutdown.is_stopping() {
        hardware.record_syncs(counts.log_syncs.totals());
        if let Ok(enabled_ms) = spawn_blocking(|| backup_timer_ms(Path::new("/"))).await {
            hardware.record_backup_timer(enabled_ms);
        }

        // The driver may be loaded after the node has started.
        let Ok(Some(alarm)) = spawn_blocking(|| voltage_alarm(Path::new(SENSORS))).await else {
            sleep(SYNC_PERIOD).await;
            continue;
        };

        for _ in 0..VOLTAGE_READS_PER_PERIOD {
            // This read does not block, because the kernel answers from memory.
            if let Ok(value) = fs::read_to_string(&alarm) {
                hardware.record_voltage(value.trim() == "1", Instant::now());
            }
            sleep(SYNC_PERIOD / VOLTAGE_READS_PER_PERIOD).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::testing::Scratch;

    use super::*;

    #[test]
    fn oldest_backup_timer_is_found() {
        let dir = Scratch::create();
        let root = dir.join("root");
        let enable = |unit: &str, ms| {
            let timers = root.join(rules::board::ENABLED_TIMERS);
            fs::create_dir_all(&timers).unwrap();
            let time = std::time::UNIX_EPOCH + Duration::from_millis(ms);
            fs::File::create(timers.join(unit)).unwrap().set_modified(time).unwrap();
        };
        enable("fstrim.timer", 1_000);
        assert_eq!(backup_timer_ms(&root), None);
        enable("rusty-kv-backup@a.timer", 3_000);
        enable("rusty-kv-backup@b.timer", 2_000);
        assert_eq!(backup_timer_ms(&root), Some(2_000));
    }

    #[test]
    fn sensor_is_found_by_its_name() {
        let dir = Scratch::create();
        let sensors = dir.join("hwmon");
        let add = |sensor: &str, name: &str| {
            fs::create_dir_all(sensors.join(sensor)).unwrap();
            fs::write(sensors.join(sensor).join("name"), name).unwrap();
        };
        add("hwmon0", "cpu_thermal\n");
        assert_eq!(voltage_alarm(&sensors), None);
        add("hwmon1", "rpi_volt\n");
        assert_eq!(voltage_alarm(&sensors), Some(sensors.join("hwmon1/in0_lcrit_alarm")));
    }
}
