//! Mutation test of the checker: each injected defect must be detected through an invariant that it breaks, and the
//! same scenario without the defect must pass.

use cluster_tests::chaos::{Distortion, ScenarioRunner};

#[test]
fn each_defect_is_detected_without_false_positives() {
    let mut trial = ScenarioRunner::start();
    let (mut table, mut survived) = (Vec::new(), Vec::new());
    for defect in Distortion::ALL {
        let sound = trial.play(defect, false);
        assert!(sound.violations.is_empty(), "{defect:?}: {:#?}", sound.violations);
        let report = trial.play(defect, true);
        let mut found: Vec<u8> = report.violations.iter().map(|violation| violation.invariant).collect();
        found.dedup();
        table.push(format!("{defect:?} breaks {:?}, found {found:?}", defect.breaks()));
        if !found.iter().any(|invariant| defect.breaks().contains(invariant)) {
            survived.push(defect);
        }
    }
    assert!(survived.is_empty(), "{survived:?} survived\n{}", table.join("\n"));
}
