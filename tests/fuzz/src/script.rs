//! Arbitrary bytes, read as a sequence of choices. After the last byte every choice is 0, so any bytes are a
//! valid script.

/// A cursor over the fuzzer's input. Each choice consumes bytes, so the corpus depends on the order of the
/// calls.
pub struct Script<'a> {
    rest: &'a [u8],
}

impl<'a> Script<'a> {
    pub fn new(bytes: &'a [u8]) -> Script<'a> {
        Script { rest: bytes }
    }

    pub fn is_over(&self) -> bool {
        self.rest.is_empty()
    }

    pub fn byte(&mut self) -> u8 {
        match self.rest.split_first() {
            Some((first, rest)) => {
                self.rest = rest;
                *first
            }
            None => 0,
        }
    }

    pub fn flag(&mut self) -> bool {
        self.byte() & 1 == 1
    }

    /// Chooses a number below `end`. It comes from one byte, so it is at most 255.
    pub fn below(&mut self, end: u64) -> u64 {
        u64::from(self.byte()) % end
    }

    /// Chooses a number within 15 of `number`, or less often an extreme or arbitrary one, at which arithmetic
    /// may overflow.
    pub fn near(&mut self, number: u64) -> u64 {
        match self.byte() {
            step @ 0..=127 => number.wrapping_add(u64::from(step % 16)),
            step @ 128..=223 => number.wrapping_sub(u64::from(step % 16)),
            224..=231 => 0,
            232..=239 => u64::MAX,
            240..=247 => 1 << 62,
            _ => u64::from_le_bytes(std::array::from_fn(|_| self.byte())),
        }
    }

    /// Reads a length byte and then that many bytes, or all remaining ones if there are fewer.
    pub fn bytes(&mut self) -> &'a [u8] {
        let length = usize::from(self.byte());
        let (data, rest) = self.rest.split_at(length.min(self.rest.len()));
        self.rest = rest;
        data
    }

    /// Like [`bytes`](Script::bytes), but with a length of two bytes.
    pub fn long_bytes(&mut self) -> &'a [u8] {
        let length = usize::from(self.byte()) | usize::from(self.byte()) << 8;
        let (data, rest) = self.rest.split_at(length.min(self.rest.len()));
        self.rest = rest;
        data
    }

    pub fn rest(self) -> &'a [u8] {
        self.rest
    }
}
