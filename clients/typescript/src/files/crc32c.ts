// CRC-32C, which neither Node nor browsers have. It takes eight bytes at a time ("slicing-by-8").

const POLYNOMIAL = 0x82f63b78;
/** Section `n` has the checksum of each byte that is followed by `n` zeros. */
const TABLE = Int32Array.from({ length: 8 * 256 }, (_, index) => {
    let crc = index & 0xff;
    for (let bit = 0; bit < 8 * (1 + (index >> 8)); bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    return crc;
});

/** Continues the checksum `before` over `bytes`. */
export function crc32c(bytes: Uint8Array, before = 0): number {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    let crc = ~before;
    let at = 0;
    for (; at + 8 <= bytes.length; at += 8)
        crc = ofWord(crc ^ view.getInt32(at, true), 4 * 256) ^ ofWord(view.getInt32(at + 4, true), 0);
    for (; at < bytes.length; at++) crc = TABLE[(crc ^ bytes[at]!) & 0xff]! ^ (crc >>> 8);
    return ~crc >>> 0;
}

/** Looks up four bytes, of which the last is in the section at `start`. */
function ofWord(word: number, start: number): number {
    return (
        TABLE[start + 768 + (word & 0xff)]! ^
        TABLE[start + 512 + ((word >>> 8) & 0xff)]! ^
        TABLE[start + 256 + ((word >>> 16) & 0xff)]! ^
        TABLE[start + (word >>> 24)]!
    );
}
