// Shows internationalised domain names in Unicode (RFC 3492).

const BASE = 36;

/** RFC 3492 §6.1. @param {number} delta @param {number} length @param {boolean} isFirst */
function adaptedBias(delta, length, isFirst) {
  let rest = Math.floor(delta / (isFirst ? 700 : 2));
  rest += Math.floor(rest / length);
  let bias = 0;
  for (; rest > 455; bias += BASE) rest = Math.floor(rest / (BASE - 1));
  return bias + Math.floor((BASE * rest) / (rest + 38));
}

/** Returns `null` for an invalid label. RFC 3492 §6.2. @param {string} encoded */
function decodePunycode(encoded) {
  const split = encoded.lastIndexOf("-");
  const characters = Array.from(encoded.slice(0, Math.max(split, 0)));
  const digits = Array.from(encoded.slice(split + 1), (digit) => "abcdefghijklmnopqrstuvwxyz0123456789".indexOf(digit));
  let [codePoint, position, bias] = [128, 0, 72];
  while (digits.length) {
    const start = position;
    for (let weight = 1, step = BASE; ; step += BASE) {
      const digit = digits.shift();
      if (digit === undefined) return null;
      position += digit * weight;
      const threshold = Math.min(Math.max(step - bias, 1), 26);
      if (digit < threshold) break;
      weight *= BASE - threshold;
    }
    const length = characters.length + 1;
    bias = adaptedBias(position - start, length, start === 0);
    codePoint += Math.floor(position / length);
    if (!(codePoint <= 0x10ffff)) return null;
    position %= length;
    characters.splice(position++, 0, String.fromCodePoint(codePoint));
  }
  return characters.join("");
}

/** A label that could pass for another one stays encoded, as in a browser's address bar. @param {string} label */
function isDeceptive(label) {
  const mixesScripts = /\p{sc=Latin}/u.test(label) && /[\p{sc=Cyrillic}\p{sc=Greek}]/u.test(label);
  return mixesScripts || /^[ -~]*$|[^\p{L}\p{M}\p{N}-]/u.test(label);
}

/** Decodes the domain names in a text. @param {string} text */
export function readable(text) {
  return text.replace(/\bxn--([a-z0-9-]+)/g, (label, encoded) => {
    const decoded = decodePunycode(encoded);
    return decoded === null || isDeceptive(decoded) ? label : decoded;
  });
}
