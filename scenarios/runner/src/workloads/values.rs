//! Chooses the numbers that generated operations write: small ones, or distinctive ones that a report can find in
//! network and disk bytes.

use serde::Deserialize;

/// The smallest distinctive value, and the number of them. All have ten digits and fit a signed 32-bit integer.
const BASE: u64 = 1 << 30;

/// Two numbers whose product is 1 modulo [`BASE`].
const MULTIPLIER: u64 = 0x278d_de6d;
const INVERSE: u64 = 0x0ec0_db65;

/// The values that are written: "small", or "distinctive", which can be found in network and disk bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Values {
    /// Counters, which may repeat across keys.
    #[default]
    Small,
    /// Numbers of ten digits, each of which is written once in a run.
    Distinctive,
}

/// Returns the distinctive value with this serial number. Consecutive values look unrelated, so that a compressor is
/// unlikely to replace a part of one with a reference to another.
pub fn distinctive(serial: u64) -> u64 {
    BASE + scramble(serial, MULTIPLIER)
}

/// Returns the serial number of a distinctive value. Those of a run are counted from 1.
pub fn serial_of(value: u64) -> Option<u64> {
    (BASE..2 * BASE).contains(&value).then(|| scramble(value, INVERSE))
}

/// Permutes the numbers below `BASE`. The inverse factor undoes it, since the xor of 30 bits is its own inverse.
fn scramble(number: u64, factor: u64) -> u64 {
    let product = number.wrapping_mul(factor) % BASE;
    (product ^ product >> 15) * factor % BASE
}

#[cfg(test)]
mod tests {
    use super::super::generator::{Generator, GeneratorConfig, Op, OpMix};
    use super::*;
    use crate::recovery::ProbeOp;

    #[test]
    fn every_write_gets_the_next_distinctive_value() {
        use OpMix::*;
        for mix in [Broadcast, CasRegisters, Kafka, ListAppend, OnlyAdds, Registers, RwRegister, Set] {
            let mut generator = Generator::new(GeneratorConfig::for_adapters(mix));
            generator.values = Values::Distinctive;
            let mut ops: Vec<_> = (0..500).map(|random| generator.next(0, random)).collect();
            ops.extend(generator.probe(&ProbeOp::Write, 0));
            let written: Vec<_> = ops
                .into_iter()
                .flat_map(|op| match op {
                    Op::Broadcast(value) | Op::AddElement(value) | Op::Write { value, .. } => vec![value],
                    Op::Cas { to: value, .. } | Op::Send { message: value, .. } => vec![value],
                    Op::Txn(steps) => {
                        steps.as_array().unwrap().iter().filter_map(|step| step[2].as_u64()).collect()
                    }
                    _ => Vec::new(),
                })
                .collect();
            assert!(written.len() > 100);
            for (serial, value) in (1..).zip(written) {
                assert_eq!(serial_of(value), Some(serial));
            }
        }
    }
}
