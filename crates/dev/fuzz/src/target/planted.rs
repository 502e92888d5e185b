//! A fake target that panics, overflows, exhausts memory or hangs on request, to test that each failure is detected.

use bytes::Bytes;

use super::{Outcome, Target};
use crate::input::Input;
use crate::random::Random;

pub const NAME: &str = "planted";

pub struct Planted;

impl Target for Planted {
    fn seeds(&self) -> Vec<Input> {
        Vec::new()
    }

    fn make(&self, random: &mut Random) -> Input {
        let failures = ["panic", "stack", "memory", "hang"];
        let harmless = random.below(1_000) > 0;
        let chosen = if harmless { "nothing" } else { random.one_of(&failures) };
        Input::of(Bytes::from_static(chosen.as_bytes()))
    }

    fn run(&self, input: &Input) -> Outcome {
        match input.first() {
            b"panic" => panic!("a planted panic"),
            b"stack" => drop(std::hint::black_box(deeper(0))),
            b"memory" => drop(std::hint::black_box(vec![1_u8; 1 << 30])),
            b"hang" => loop {
                std::hint::spin_loop();
            },
            _ => {}
        }
        Outcome::Passed
    }
}

#[expect(unconditional_recursion, reason = "it is to overflow the stack")]
fn deeper(depth: u64) -> [u64; 64] {
    let mut frame = std::hint::black_box([depth; 64]);
    frame[0] += std::hint::black_box(deeper(depth + 1))[1];
    frame
}
