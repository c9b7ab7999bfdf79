//! DES (FIPS 46-3) for the legacy crypt(3) and LANMAN hashes.
//!
//! It is implemented here because crypt(3) perturbs DES with the salt, which no maintained library supports. It follows
//! the standard's tables bit by bit: 25 blocks per login are still faster than any newer hash.

use super::crypt::letter;

/// The plaintext that LANMAN encrypts.
const LANMAN_TEXT: u64 = u64::from_be_bytes(*b"KGS!@#$%");

/// The initial permutation (IP). All tables number bits from 1, starting at the most significant.
const INITIAL: [u8; 64] = [
    58, 50, 42, 34, 26, 18, 10, 2, 60, 52, 44, 36, 28, 20, 12, 4, 62, 54, 46, 38, 30, 22, 14, 6, 64, 56, 48,
    40, 32, 24, 16, 8, 57, 49, 41, 33, 25, 17, 9, 1, 59, 51, 43, 35, 27, 19, 11, 3, 61, 53, 45, 37, 29, 21,
    13, 5, 63, 55, 47, 39, 31, 23, 15, 7,
];
/// The permutation P, applied to the S-box output.
const P_PERMUTATION: [u8; 32] = [
    16, 7, 20, 21, 29, 12, 28, 17, 1, 15, 23, 26, 5, 18, 31, 10, 2, 8, 24, 14, 32, 27, 3, 9, 19, 13, 30, 6,
    22, 11, 4, 25,
];
/// Permuted choice 1 (PC-1): the effective key bits.
const KEY_CHOICE: [u8; 56] = [
    57, 49, 41, 33, 25, 17, 9, 1, 58, 50, 42, 34, 26, 18, 10, 2, 59, 51, 43, 35, 27, 19, 11, 3, 60, 52, 44,
    36, 63, 55, 47, 39, 31, 23, 15, 7, 62, 54, 46, 38, 30, 22, 14, 6, 61, 53, 45, 37, 29, 21, 13, 5, 28, 20,
    12, 4,
];
/// Permuted choice 2 (PC-2): the bits of a round key.
const ROUND_KEY_CHOICE: [u8; 48] = [
    14, 17, 11, 24, 1, 5, 3, 28, 15, 6, 21, 10, 23, 19, 12, 4, 26, 8, 16, 7, 27, 20, 13, 2, 41, 52, 31, 37,
    47, 55, 30, 40, 51, 45, 33, 48, 44, 49, 39, 56, 34, 53, 46, 42, 50, 36, 29, 32,
];
/// The S-boxes: four rows each, with one entry per hex digit.
const S_BOXES: [[u64; 4]; 8] = [
    [0xe4d1_2fb8_3a6c_5907, 0x0f74_e2d1_a6cb_9538, 0x41e8_d62b_fc97_3a50, 0xfc82_4917_5b3e_a06d],
    [0xf18e_6b34_972d_c05a, 0x3d47_f28e_c01a_69b5, 0x0e7b_a4d1_58c6_932f, 0xd8a1_3f42_b67c_05e9],
    [0xa09e_63f5_1dc7_b428, 0xd709_346a_285e_cbf1, 0xd649_8f30_b12c_5ae7, 0x1ad0_6987_4fe3_b52c],
    [0x7de3_069a_1285_bc4f, 0xd8b5_6f03_472c_1ae9, 0xa690_cb7d_f13e_5284, 0x3f06_a1d8_945b_c72e],
    [0x2c41_7ab6_853f_d0e9, 0xeb2c_47d1_50fa_3986, 0x421b_ad78_f9c5_630e, 0xb8c7_1e2d_6f09_a453],
    [0xc1af_9268_0d34_e75b, 0xaf42_7c95_61de_0b38, 0x9ef5_28c3_704a_1db6, 0x432c_95fa_be17_608d],
    [0x4b2e_f08d_3c97_5a61, 0xd0b7_491a_e35c_2f86, 0x14bd_c37e_af68_0592, 0x6bd8_14a7_950f_e23c],
    [0xd284_6fb1_a93e_50c7, 0x1fd8_a374_c56b_0e92, 0x7b41_9ce2_06ad_f358, 0x21e7_4a8d_fc90_356b],
];

/// Returns the characters that crypt(3) writes after the two-character salt. Only the first eight bytes of the password
/// are used.
pub(super) fn des_crypt(password: &[u8], salt: u16) -> String {
    let bytes = password.iter().copied().chain(std::iter::repeat(0)).take(8);
    let key = bytes.fold(0, |key, byte| (key << 8) | u64::from(byte << 1));
    // The lowest salt bit controls the first bits of both halves.
    let swapped = (0..12).fold(0, |swapped, bit| (swapped << 1) | (u64::from(salt >> bit) & 1)) << 12;
    let block = encrypt(key, swapped, 25, 0);
    let letters = (0..10).map(|at| letter(block >> (58 - 6 * at)));
    letters.chain([letter(block << 2)]).collect()
}

/// Returns the LANMAN hash of early Windows versions: each half of the 14-byte password is a DES key.
pub(super) fn lanman(password: &str) -> [u8; 16] {
    let password = password.to_ascii_uppercase();
    let mut bytes = password.bytes().chain(std::iter::repeat(0));
    let mut half = || {
        let bits = bytes.by_ref().take(7).fold(0, |bits, byte| (bits << 8) | u64::from(byte));
        let key = (0..8).fold(0, |key, at| (key << 8) | (((bits >> (49 - 7 * at)) & 0x7f) << 1));
        encrypt(key, 0, 1, LANMAN_TEXT)
    };
    let halves = (u128::from(half()) << 64) | u128::from(half());
    halves.to_be_bytes()
}

/// Encrypts a block `times` times. `swapped` marks the bits that the salt exchanges between the halves of the S-box
/// input.
fn encrypt(key: u64, swapped: u64, times: usize, block: u64) -> u64 {
    let keys = round_keys(key);
    let block = permute(block, 64, &INITIAL);
    let mut left = block >> 32;
    let mut right = block & 0xffff_ffff;
    for _ in 0..times {
        for key in keys {
            (left, right) = (right, left ^ feistel(right, key, swapped));
        }
        (left, right) = (right, left);
    }
    let block = (left << 32) | right;
    let positions = INITIAL.iter().enumerate();
    positions.fold(0, |restored, (at, position)| {
        restored | (((block >> (63 - at)) & 1) << (64 - u32::from(*position)))
    })
}

fn round_keys(key: u64) -> [u64; 16] {
    let key = permute(key, 64, &KEY_CHOICE);
    let rotate = |half: u64, by: u32| ((half << by) | (half >> (28 - by))) & 0x0fff_ffff;
    let mut turned = 0;
    std::array::from_fn(|round| {
        turned += if matches!(round, 0 | 1 | 8 | 15) { 1 } else { 2 };
        let by = turned % 28;
        let halves = (rotate(key >> 28, by) << 28) | rotate(key & 0x0fff_ffff, by);
        permute(halves, 56, &ROUND_KEY_CHOICE)
    })
}

/// The Feistel function.
fn feistel(right: u64, key: u64, swapped: u64) -> u64 {
    // Expansion E: each S-box gets four bits and their two neighbours.
    let doubled = (right << 32) | right;
    let spread = (0..8).fold(0, |spread, at| (spread << 6) | (doubled.rotate_left(4 * at + 5) & 0x3f));
    let exchanged = ((spread >> 24) ^ spread) & swapped;
    let mixed = spread ^ (exchanged << 24) ^ exchanged ^ key;
    let boxes = S_BOXES.iter().zip((0..8).rev());
    let chosen = boxes.fold(0, |chosen, (rows, at)| {
        let six = mixed >> (6 * at);
        let row = match (six & 0x20 != 0, six & 1 != 0) {
            (false, false) => rows[0],
            (false, true) => rows[1],
            (true, false) => rows[2],
            (true, true) => rows[3],
        };
        (chosen << 4) | ((row >> (60 - 4 * ((six >> 1) & 0xf))) & 0xf)
    });
    permute(chosen, 32, &P_PERMUTATION)
}

/// Selects the given bits of a `width`-bit value, most significant first.
fn permute(value: u64, width: u8, positions: &[u8]) -> u64 {
    let bits = positions.iter().map(|position| (value >> (width - position)) & 1);
    bits.fold(0, |chosen, bit| (chosen << 1) | bit)
}
