// SHA-256 (FIPS 180-4), for the versions of configs and the buckets of instances. Browsers offer
// their own only with TLS or on localhost.

const PRIMES = [];
for (let each = 2; PRIMES.length < 64; each += 1) if (PRIMES.every((prime) => each % prime)) PRIMES.push(each);
const fraction = (root) => ((root % 1) * 2 ** 32) | 0;
const ROUND_CONSTANTS = PRIMES.map((prime) => fraction(Math.cbrt(prime)));
const INITIAL_STATE = PRIMES.slice(0, 8).map((prime) => fraction(Math.sqrt(prime)));

const rotate = (word, bits) => (word >>> bits) | (word << (32 - bits));

// Takes a binary string, and returns 64 hexadecimal digits.
export function sha256(bytes) {
  const words = new Int32Array(Math.ceil((bytes.length + 9) / 64) * 16);
  for (let at = 0; at <= bytes.length; at += 1) words[at >> 2] |= (at < bytes.length ? bytes.charCodeAt(at) : 0x80) << (24 - 8 * (at % 4));
  words.set([bytes.length / 2 ** 29, bytes.length * 8], words.length - 2);
  const w = new Int32Array(64);
  let state = INITIAL_STATE;
  for (let block = 0; block < words.length; block += 16) {
    let [a, b, c, d, e, f, g, h] = state;
    for (let i = 0; i < 64; i += 1) {
      w[i] = i < 16 ? words[block + i] : w[i - 16] + (rotate(w[i - 15], 7) ^ rotate(w[i - 15], 18) ^ (w[i - 15] >>> 3)) +
        w[i - 7] + (rotate(w[i - 2], 17) ^ rotate(w[i - 2], 19) ^ (w[i - 2] >>> 10));
      const first = h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g)) + ROUND_CONSTANTS[i] + w[i];
      const second = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
      [a, b, c, d, e, f, g, h] = [(first + second) | 0, a, b, c, (d + first) | 0, e, f, g];
    }
    const previous = state;
    state = [a, b, c, d, e, f, g, h].map((word, at) => (word + previous[at]) | 0);
  }
  return state.map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
}
