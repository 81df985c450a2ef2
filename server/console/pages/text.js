// Translates texts, and formats numbers, times and bytes for people.
//
// Keys and values are "binary strings" with one character for each byte, as atob returns them.
// JavaScript sorts such strings in the same order as Keel sorts keys.
import { CHINESE } from './chinese.js';

const wanted = localStorage.getItem('keel-language') ?? navigator.language;
export const language = wanted.startsWith('zh') ? 'zh-CN' : 'en';

// `english` must be a literal, so that a test can check that chinese.js has it.
export function t(english, values = {}) {
  return (language === 'en' ? english : CHINESE[english]).replace(/\{(\w+)\}/g, (_, name) => values[name]);
}

const exact = new Intl.NumberFormat(language);
const rounded = new Intl.NumberFormat(language, { maximumSignificantDigits: 3 });
const clock = new Intl.DateTimeFormat(language, { timeStyle: 'medium', hourCycle: 'h23' });
const day = new Intl.DateTimeFormat(language, { dateStyle: 'medium' });
const calendar = new Intl.DateTimeFormat(language, { dateStyle: 'medium', timeStyle: 'medium', hourCycle: 'h23' });

// The gateway leaves out numbers that are 0, and sends those of 64 bits as strings.
export const number = (field) => Number(field ?? 0);
export const formatCount = (count) => exact.format(number(count));
export const formatRate = (rate) => rounded.format(rate < 10 ? Math.round(rate * 10) / 10 : rate);
export const formatClock = (ms) => clock.format(number(ms));
export const formatDate = (ms) => day.format(number(ms));
export const formatTime = (ms) => calendar.format(number(ms));
export const formatId = (id) => BigInt.asUintN(64, BigInt(id ?? 0)).toString(16);
export const formatMicros = (us) => (us < 1e6 ? `${rounded.format(us / 1e3)} ms` : `${rounded.format(us / 1e6)} s`);

export function formatBytes(field) {
  let size = number(field);
  let unit = 0;
  for (; size >= 1000 && unit < 4; size /= 1024) unit += 1;
  return `${rounded.format(size)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][unit]}`;
}

export function formatSeconds(seconds) {
  const [size, unit] = [[86400, 'day'], [3600, 'hour'], [60, 'minute']].find(([each]) => seconds >= 2 * each) ?? [1, 'second'];
  return Math.max(0, Math.floor(seconds / size)).toLocaleString(language, { style: 'unit', unit });
}

// ---- bytes ----

export const fromBase64 = (field) => atob(field ?? '');
export const hexOf = (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0');

export function toArray(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at += 1) array[at] = bytes.charCodeAt(at);
  return array;
}

export function fromArray(array) {
  let bytes = '';
  for (let at = 0; at < array.length; at += 8192) bytes += String.fromCharCode(...array.subarray(at, at + 8192));
  return bytes;
}

export const encodeUtf8 = (text) => fromArray(new TextEncoder().encode(text));

// Returns null unless the bytes are UTF-8. If they were cut, the last character may be incomplete.
export function decodeUtf8(bytes, isCut = false) {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(toArray(bytes), { stream: isCut });
  } catch {
    return null;
  }
}

const NOT_PLAIN_ASCII = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -~]|\\/g;

// Writes invisible characters and invalid bytes as \xNN, so that a key cannot hide a part of its name.
export function escapeBytes(bytes) {
  return bytes.replace(NOT_PLAIN_ASCII, (sequence) => {
    if (sequence === '\\') return '\\\\';
    const character = decodeUtf8(sequence);
    const isVisible = character !== null && !/[\p{C}\p{Z}]/u.test(character);
    return isVisible ? character : [...sequence].map((byte) => `\\x${hexOf(byte)}`).join('');
  });
}

// Invisible characters in a text from others could hide or reorder its words.
export const escapeInvisible = (line) => line.replace(/(?!\t)[\p{C}\p{Zl}\p{Zp}]/gu, (each) => escapeBytes(encodeUtf8(each)));

// Makes one short line of such a text.
export const printable = (text, lengthMax = 200) =>
  escapeInvisible(text.slice(0, lengthMax).toWellFormed().replace(/[\t\n\r]+/g, ' ')) + (text.length > lengthMax ? '…' : '');

export function unescapeBytes(text) {
  return encodeUtf8(text).replace(/\\\\|\\x([0-9a-f]{2})/gi, (_, hex) => (hex ? String.fromCharCode(parseInt(hex, 16)) : '\\'));
}

export const quoteForShell = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
