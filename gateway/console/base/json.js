// Works on valid JSON as text, because JSON.parse rounds large integers and reorders and merges members.

const INDENT_MAX = 32;
const tokens = (text) => text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [];
const opens = (token) => token === '{' || token === '[';
const closes = (token) => token === '}' || token === ']';

export function indent(text) {
  let depth = 0;
  const line = () => `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`;
  return tokens(text).map((token, index, all) => {
    if (opens(token)) {
      depth++;
      return closes(all[index + 1]) ? token : token + line();
    }
    if (closes(token)) {
      depth--;
      return opens(all[index - 1]) ? token : line() + token;
    }
    return token === ',' ? token + line() : token === ':' ? ': ' : token;
  }).join('');
}

// The members of an object, as a map from name to the value's text.
export function members(text) {
  const found = new Map();
  let depth = 0;
  let member = [];
  for (const token of [...tokens(text).slice(1, -1), ',']) {
    if (depth === 0 && token === ',') {
      if (member.length > 0) found.set(JSON.parse(member[0]), member.slice(2).join(''));
      member = [];
      continue;
    }
    depth += opens(token) - closes(token);
    member.push(token);
  }
  return found;
}

export const objectText = (entries) => `{${[...entries].map(([name, text]) => `${JSON.stringify(name)}:${text}`).join(',')}}`;

// The text of a file in UTF-8, or in UTF-16 with a byte order mark, as Windows saves it.
export async function fileText(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  const encoding = { '255,254': 'utf-16le', '254,255': 'utf-16be' }[bytes.subarray(0, 2).join()] ?? 'utf-8';
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw new Error(`The file is not valid ${encoding.toUpperCase()}. Save it as UTF-8.`);
  }
}

// Checks what a user typed. `what` names it in the error.
export function requireObject(text, what) {
  let value;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new Error(`${what} is not valid JSON: ${error.message}`);
  }
  if (value === null || typeof value !== 'object' || Array.isArray(value)) throw new Error(`${what} must be a JSON object.`);
  return text;
}
