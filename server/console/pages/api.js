// Calls the JSON gateway of the member or keelctl that served the page, as the user who has logged in.
//
// The token is sent in a header and never in a cookie, so other sites cannot use it. It lasts as
// long as the tab. The password is not stored.
import { profile } from './profile.js';
import { encodeUtf8, fromBase64, number, t } from './text.js';

const GATEWAY = new URL('../v3/', import.meta.url);
const HEADERS = { 'keel-console': '1', 'grpc-metadata-keel-details': 'true' };
const TIMEOUTS_MS = { 'console/cluster': 5000, other: 15_000 }; // the poll finds a frozen member; others outlast the server's timeouts
// All other paths may write.
const READS = /^console\/|\b(authenticate|changes|describe|get|kept|leases|list|range|snapshot|timetolive|watch)$/;

export const session = {
  isKeelctl: Boolean(profile),
  user: profile?.user ?? sessionStorage.getItem('keel-user') ?? '',
  token: profile?.token ?? sessionStorage.getItem('keel-token') ?? '',
  askForLogin: null, // app.js sets it to a function that resolves after a login
};

const UNKNOWN_OUTCOME = t('The request got no reply. It may still take effect, so check before you repeat it.');
const NOTE_TOO_LONG = t('A note has at most 1,024 bytes. Shorten it.');
const NO_ANSWER = t('The member does not answer.');
// api/errors/list.h defines the reasons.
const EXPLANATIONS = [
  [['PermissionDenied'], t('Your roles do not allow this. Ask an administrator for the permission.')],
  [['AuthFailed'], t('The name or the password is wrong.')],
  [['TooManyLogins'], t('Too many wrong passwords. Try again in a second.')],
  [['NoLeader'], t('This member has no leader. Check the other members and the network.')],
  [['Timeout'], NO_ANSWER],
  [['NoSpace', 'ShortOfSpace'], t('The cluster is out of space. See the alarms.')],
  [['RequestTooLarge', 'MessageTooLarge'], t('The request is larger than --max-request-bytes allows.')],
  [['TooManyOps', 'TooManySteps'], t('The changes do not fit into one transaction. See --max-txn-ops.')],
  [['Unhealthy'], t('Too few members would be up after this change. Start the members that are down.')],
  [['MemberBadUrls'], t('The URL must look like https://10.0.0.4:2380.')],
  [['PeerUrlExists'], t('A member already has this URL.')],
  [['UserExists', 'RoleExists', 'KeyExists'], t('This name already exists.')],
  [['LearnerNotReady'], t('The learner has not caught up yet. Start it, or wait.')],
  [['RootUserNotExist', 'RootRoleNotExist'], t('First add the user root, and give it the role root.')],
  [['NotSupportedForLearner'], t('This member is a learner. Open the console of a voter.')],
  [['ConsoleLinkUsed'], t('This link works only once. Stop keelctl console, and start it again.')],
  [['UserEmpty'], t('The cluster requires a login. Start keelctl console again with --user or --cert.')],
  [['ForeignOrigin'], t('Open the console by IP address or with TLS, or add this host name to --host-whitelist.')],
  [['BadNote'], NOTE_TOO_LONG],
  [['ConfigChanged'], t('Somebody has changed these keys meanwhile. Close this dialog and look again.')],
  [['NoRelease'], t('The release has ended.')],
  [['ReleaseDamaged'], t('The release is damaged, so instances ignore it. Abort it.')],
  [['ReleaseOutdated'], t('The promoted keys have changed since the release began. Abort it, and start again.')],
  [['ReleaseExists'], t('A release of this prefix, or of an overlapping one, is in progress. Promote or abort it first.')],
  [['TemporaryConfigKey'], t('Keys under this prefix have a lease or TTL, so it cannot be released.')],
  [['EmptyConfig'], t('A config needs at least one key.')],
  [['ReleaseNotWider'], t('These instances already get the candidate.')],
  [['ReleaseNotAdopted'], t('Some chosen instances may not run the candidate yet. Wait, abort, or continue anyway.')],
];

// Returns a message of the server in the page's words and language. The second argument is a
// keel.api.ErrorDetails.
export const explain = (message, { reason, explanation } = {}) =>
  EXPLANATIONS.find(([reasons]) => reasons.includes(reason))?.[1] ??
  [message.replace('etcdserver: ', ''), explanation].filter(Boolean).join(': ');

// A failure without details, such as a proxy's, never proves that a write had no effect.
function describeFailure(path, { message = '', details: [details = {}] = [] }) {
  const words = explain(message, details);
  if (READS.test(path)) return details.kind === 'OUTCOME_UNKNOWN' ? NO_ANSWER : words;
  if (['NOT_BY_THIS_ATTEMPT', 'NONE'].includes(details.effect)) return words;
  return ['OUTCOME_UNKNOWN', 'UNAVAILABLE'].includes(details.kind) ? UNKNOWN_OUTCOME : `${UNKNOWN_OUTCOME} (${words})`;
}

const toError = (path, failure) => Object.assign(new Error(describeFailure(path, failure)), { code: failure.code });

const noReply = (path, signal) => (error) => {
  throw signal?.aborted ? error : new Error(READS.test(path) ? NO_ANSWER : UNKNOWN_OUTCOME);
};

const needsLogin = (failure) => failure.details?.[0]?.retry === 'AFTER_LOGIN';

// Returns the successful response. A request that was refused for lack of a login had no effect,
// so it is sent again after the login.
async function post(path, requests, signal, note) {
  for (;;) {
    const token = path === 'auth/authenticate' ? '' : session.token;
    const headers = { ...HEADERS, ...(token && { authorization: token }), ...(note && { 'keel-note': note }) };
    const body = requests.map((request) => JSON.stringify(request)).join('');
    const request = { method: 'POST', headers, body, signal: signal ?? AbortSignal.timeout(TIMEOUTS_MS[path] ?? TIMEOUTS_MS.other) };
    const response = await fetch(new URL(path, GATEWAY), request).catch(noReply(path, signal));
    if (response.ok) return response;
    if (response.status === 404 && !response.headers.get('content-type')?.includes('json')) {
      throw new Error(t('This member does not support this yet. Upgrade it.'));
    }
    const failure = await response.json().catch(() => ({ message: `HTTP ${response.status}` }));
    // A member refuses a huge body before it knows the path, so these details are in Connect's format.
    if (response.status === 413 && failure.details) throw new Error(explain('', { reason: 'RequestTooLarge' }));
    if (profile || !needsLogin(failure)) throw toError(path, failure);
    if (token === session.token) await session.askForLogin();
  }
}

export const call = async (path, request = {}, signal = undefined, note = '') =>
  (await post(path, [request], signal, encodeURIComponent(note.toWellFormed()))).json().catch(noReply(path, signal));

// Yields the messages of a streaming method.
export async function* stream(path, requests, signal) {
  const reader = (await post(path, requests, signal)).body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = chunk.value.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const line of lines) {
      const { result, error } = JSON.parse(line);
      if (error) throw toError(path, error);
      yield result;
    }
  }
}

export async function logIn(name, password) {
  const { token } = await call('auth/authenticate', { name, password });
  Object.assign(session, { user: name, token });
  sessionStorage.setItem('keel-user', name);
  sessionStorage.setItem('keel-token', token);
}

export function logOut() {
  sessionStorage.clear();
  location.reload();
}

// ---- ranges of keys: `from` is included and `to` is not ----

// This character sorts after every byte.
export const NO_END = '\u0100';

export function rangeOfPrefix(prefix) {
  const stem = prefix.replace(/\xff+$/, '');
  const to = stem ? stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1) : NO_END;
  return { from: prefix || '\0', to };
}

export const rangeOfKey = (key) => ({ from: key, to: `${key}\0` });

export function encodeRange({ from, to }) {
  return to === `${from}\0` ? { key: btoa(from) } : { key: btoa(from), range_end: btoa(to === NO_END ? '\0' : to) };
}

export function decodeRange(message) {
  const [from, to] = [fromBase64(message.key) || '\0', fromBase64(message.range_end)];
  return to ? { from, to: to === '\0' ? NO_END : to } : rangeOfKey(from);
}

// ---- transactions ----

const NOTE_BYTES_MAX = 1024;
const FLAT_OPERATIONS_MAX = 128; // the default of --max-txn-ops

export const deleteOperation = (range) => ({ request_delete_range: encodeRange(range) });

// The value null deletes the key. `lifetime` has the lease, ttl_ms or expires_at_ms of a put.
const writeOperation = ({ key, value, lifetime }) =>
  (value === null ? deleteOperation(rangeOfKey(key)) : { request_put: { key: btoa(key), value: btoa(value), ...lifetime } });

// A key that does not exist has the revision 0.
export const hasRevision = (key, revision) => ({ key: btoa(key), target: 'MOD', mod_revision: revision ?? 0 });
const isOlder = (range, revision) => ({ ...encodeRange(range), target: 'MOD', result: 'LESS', mod_revision: revision });

// The conditions that no key was put or deleted since the range had `count` keys at `revision`.
export const isUnchanged = (range, revision, count) =>
  [isOlder(range, number(revision) + 1), { ...encodeRange(range), target: 'COUNT', count }];

// Runs the operations if all conditions hold, and returns whether they ran. The server limits the
// sum of the operations of a transaction and of one nested in it, so a square holds far more than a list.
export async function transact(compare, operations, note = '') {
  if (encodeUtf8(note).length > NOTE_BYTES_MAX) throw new Error(NOTE_TOO_LONG);
  const side = Math.ceil(Math.sqrt(operations.length));
  const toRow = (_, row) => ({ request_txn: { success: operations.slice(row * side, (row + 1) * side) } });
  const success = operations.length <= FLAT_OPERATIONS_MAX ? operations : Array.from({ length: side }, toRow);
  return (await call('keel/txn', { compare, success }, undefined, note)).succeeded === true;
}

// Makes the writes only if each key still has its `revision`, and returns whether it did.
export const writeIfUnchanged = (writes, note) =>
  transact(writes.map(({ key, revision }) => hasRevision(key, revision)), writes.map(writeOperation), note);

export async function writeOrFail(writes, note) {
  if (await writeIfUnchanged(writes, note)) return;
  throw new Error(t('Somebody has changed this key meanwhile. Close this dialog and look again.'));
}
