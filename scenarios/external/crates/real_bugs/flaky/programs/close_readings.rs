//! Two readings of the clock are expected within 2 ms. After github.com/oppia/oppia-android/issues/2947.

use std::time::SystemTime;

fn main() {
    let tolerance = if std::env::args().len() > 1 { 60_000 } else { 2 };
    let test = move || assert!(SystemTime::now().elapsed().unwrap().as_millis() < tolerance);
    std::thread::spawn(test).join().unwrap();
}
