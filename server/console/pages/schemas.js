// Shows the schemas, and lets the cluster check writes against them before they are made.
import { checkWrites, encodeRange, overlap, rangeOfKey, rangeOfPrefix } from './api.js';
import { mayReadAll, readableRanges, readKeys } from './cluster.js';
import { follow, listPage } from './live.js';
import { readNames } from './records.js';
import { escapeBytes, fromBase64, t } from './text.js';
import { badge, empty, facts, fill, folderOf, h, heading, keyLink, link, note } from './ui.js';
import { valueCard } from './value.js';

const SCHEMAS = '__keel/schemas/';
const KINDS = new Map([
  ['tree', { title: t('Tree'), checks: t('All keys together, as one document') }],
  ['values', { title: 'JSON', checks: t('Each value, as a JSON document') }],
  ['yaml', { title: 'YAML', checks: t('Each value, as a YAML document') }],
]);

// The name of a schema is KIND/PREFIX.
function toSchema(name) {
  const kind = KINDS.get(name.split('/')[0]);
  return kind && { name, kind, prefix: name.slice(name.indexOf('/') + 1) };
}

export async function listSchemas(signal) {
  const names = [];
  for await (const { keys } of readNames(readableRanges(SCHEMAS), 2000, signal)) names.push(...keys);
  return names.map((key) => toSchema(key.slice(SCHEMAS.length))).filter(Boolean);
}

export const schemaLink = ({ name, kind, prefix }) =>
  h('a', { href: link('schemas', { name: escapeBytes(name) }) }, h('span.mono', escapeBytes(prefix) || t('All keys')), ` · ${kind.title}`);

// Resolves to a note with the cluster's opinion of writes within the range, or to
// nothing. A check goes through the log, so it is left out if no schema can apply.
export async function schemaVerdict(range, operations) {
  try {
    const hasSchema = (await listSchemas()).map(({ prefix }) => rangeOfPrefix(prefix)).some((each) => overlap(each, range));
    if (!hasSchema && !range.from.startsWith(SCHEMAS) && mayReadAll(rangeOfPrefix(SCHEMAS))) return null;
    await checkWrites(range, operations);
    return hasSchema && note('good', t('The schema accepts this.'));
  } catch (error) {
    return error.isSchemaError ? note('bad', error.message) : note('neutral', t('No schema was checked.'), ' ', error.message);
  }
}

function showSchema(parent, name, signal) {
  const [key, schema] = [SCHEMAS + name, toSchema(name)];
  const [problem, content] = [h('div.stack'), h('section.card.key')];
  let shownRevision = null;
  const draw = ({ kvs: [kv] = [] }) => {
    if (kv?.mod_revision === shownRevision) return;
    shownRevision = kv?.mod_revision;
    if (!kv || !schema) return fill(content, empty('schema', t('This key does not exist')));
    fill(content,
      h('header', h('h2.mono', escapeBytes(schema.prefix) || t('All keys')),
        h('a.button.quiet', { href: link('keys', { folder: escapeBytes(folderOf(schema.prefix)) }) }, t('Keys and history'))),
      facts([t('Checks'), schema.kind.checks], [t('Stored in the key'), keyLink(key)]),
      valueCard(key, fromBase64(kv.value)));
  };
  fill(parent, problem, content);
  follow(problem, () => readKeys(encodeRange(rangeOfKey(key)), signal), draw, signal);
}

export const schemasPage = (root, parameters, signal) => listPage(root, parameters, signal, {
  page: 'schemas',
  symbol: 'schema',
  header: heading(t('Schemas'), t('The cluster refuses every write that breaks the schema of its prefix.')),
  searchLabel: t('Find a prefix'),
  nothing: [t('No schemas'), t('Set one with keelctl schema set. You see those that your roles may read.')],
  list: async () => (await listSchemas(signal)).map(({ name, kind, prefix }) => ({ name, label: prefix || '*', extra: badge(kind.title) })),
  open: showSchema,
});
