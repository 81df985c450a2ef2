// The dialogs for the steps of a release. Each reads the keys anew, shows what it will do, and
// fails if they change before the user agrees.
import { mayWriteAll } from './cluster.js';
import { loadEditor, valueEditor } from './code.js';
import { kindOf } from './history.js';
import {
  abort, changesBetween, isChosen, objections, operationsFor, promote, propose, readState, start, whyNotPromote, whyNotStart, widen,
  withdraw,
} from './rollout.js';
import { schemaVerdict } from './schemas.js';
import { escapeBytes, formatCount, printable, t, unescapeBytes } from './text.js';
import { button, checkbox, confirmDanger, dialog, field, fill, h, input, note, noteField, whenIdle } from './ui.js';
import { diff } from './value.js';

const CHANGES_PER_BATCH = 20;
const LABEL = /^([^=]+?)\s*=\s*(.*)$/;

// Shows the first `shown` differences of two configs. `showMore` gets a larger number.
export function configDiff(before, after, showMore, shown = CHANGES_PER_BATCH) {
  const changes = changesBetween(before, after);
  const drawChange = (change) => {
    const [old, fresh] = [change.before, change.after].map((bytes) => (bytes === undefined ? null : { bytes }));
    const subject = h('div.subject', h('span.mono', escapeBytes(change.name)), kindOf({ before: old, after: fresh }));
    return h('div.change', subject, diff(old, fresh));
  };
  return h('div.changes', changes.slice(0, shown).map(drawChange), changes.length === 0 && h('small', t('Nothing has changed.')),
    changes.length > shown && h('div.actions', h('small', t('and {count} more', { count: formatCount(changes.length - shown) })),
      button(t('Show more'), () => showMore(shown + 5 * CHANGES_PER_BATCH))));
}

function fillWithDiff(parent, before, after, shown) {
  fill(parent, configDiff(before, after, (more) => fillWithDiff(parent, before, after, more), shown));
  return parent;
}

function refuse(reason) {
  if (reason) throw new Error(reason);
}

export async function askToPropose(prefix) {
  const [state] = await Promise.all([readState(prefix), loadEditor()]);
  const { promoted, draft, parts } = state;
  // An outdated draft would take back the changes since its base.
  const continues = draft?.base === promoted.version && draft.version === draft.config.version;
  const values = new Map(continues ? draft.config.values : promoted.values);
  const [slot, verdict, changes] = [h('div'), h('div', { role: 'status' }), h('div')];
  let edited = null; // { name, editor }
  const store = async () => {
    const { name, editor } = edited ?? {};
    const bytes = await editor?.read();
    if (values.has(name)) values.set(name, bytes);
  };
  const review = whenIdle(verdict, async () => {
    await store();
    fillWithDiff(changes, promoted.values, values);
    const operations = operationsFor(prefix, promoted.values, values);
    if (operations.length === 0) return null;
    if (mayWriteAll(parts.promoted.range)) return schemaVerdict(parts.promoted.range, operations);
    return note('neutral', t('Your roles cannot try this against a schema. It is checked when the release starts.'));
  });
  const open = (name = [...values.keys()].sort()[0]) => {
    edited = name && { name, editor: valueEditor(name, values.get(name), review) };
    fill(names, [...values.keys()].sort().map((each) => h('option', { value: btoa(each), selected: each === name }, escapeBytes(each))));
    fill(slot, edited?.editor.element);
    review();
  };
  const names = h('select.mono', { 'aria-label': t('Key'), onchange: () => store().finally(() => open(atob(names.value))) });
  const add = async () => {
    const name = unescapeBytes(newName.value);
    if (!name) return newName.focus();
    await store();
    values.set(name, values.get(name) ?? promoted.values.get(name) ?? '');
    newName.value = '';
    open(name);
  };
  const addButton = button(t('Add'), add, { symbol: 'plus' });
  const onkeydown = (event) => {
    if (event.key !== 'Enter' || event.isComposing) return;
    event.preventDefault();
    addButton.click();
  };
  const newName = input({ placeholder: t('Name of a new key'), 'aria-label': t('Name of a new key'), onkeydown });
  const content = [
    h('p', t('No instance reads a draft. A releaser starts its release.'), draft && [' ', t('This replaces the current draft.')]),
    h('div.sides',
      h('div', h('div.row', names, button(t('Remove'), () => values.delete(edited?.name) && open(), { kind: 'caution' })),
        h('div.row', newName, addButton), slot),
      h('div', h('h3', t('Changes')), verdict, changes)),
    noteField(continues && draft.note),
  ];
  open();
  const submit = (form) => store().then(() => propose(state, values, form.note));
  const title = t('Propose a change to {name}', { name: escapeBytes(prefix) });
  return dialog({ title, content, action: t('Propose'), submit, style: 'huge' });
}

export async function askToWithdraw(prefix) {
  const state = await readState(prefix);
  refuse(!state.draft && t('There is no draft.'));
  const content = [state.promoted && fillWithDiff(h('div'), state.promoted.values, state.draft.config.values)];
  return confirmDanger(t('Withdraw the draft for {name}?', { name: escapeBytes(prefix) }), content, t('Withdraw'), () => withdraw(state));
}

// Returns the fields for a target, and a function that reads it.
function targetFields({ reports, release }, suggested) {
  const read = () => {
    const pairs = labels.value.split(',').map((each) => each.trim()).filter(Boolean).map((each) => LABEL.exec(each)?.slice(1));
    refuse((pairs.includes(undefined) || new Map(pairs).size < pairs.length) && t('Write the labels as zone=a, tier=web, each name once.'));
    return { percent: Number(percent.value), labels: new Map(pairs) };
  };
  const count = () => {
    try {
      const targets = [...(release?.targets ?? []), read()];
      const [count, all] = [reports?.filter((report) => isChosen(report, targets)), reports].map((list) => formatCount(list?.length));
      fill(reach, reports && t('Then {count} of {all} instances get the candidate.', { count, all }));
    } catch (error) {
      fill(reach, error.message);
    }
  };
  const percent = input({ type: 'number', min: 1, max: 100, value: suggested, required: true, oninput: count });
  const labels = input({ placeholder: 'zone=a, tier=web', oninput: count });
  const reach = h('p', { role: 'status' });
  count();
  return { read, fields: [h('div.row', field(t('Percent'), percent), field(t('Only with these labels'), labels)), reach] };
}

export async function askToStart(prefix) {
  const state = await readState(prefix);
  refuse(whyNotStart(state));
  const { promoted, draft } = state;
  const target = targetFields(state, 10);
  const content = [
    target.fields,
    draft.proposer && h('p', t('{name} has proposed these changes:', { name: printable(draft.proposer) })),
    fillWithDiff(h('div'), promoted.values, draft.config.values),
    noteField(draft.note),
  ];
  const submit = (form) => start(state, target.read(), form.note);
  const title = t('Start the release of {name}', { name: escapeBytes(prefix) });
  return dialog({ title, content, action: t('Start'), submit, style: 'wide' });
}

async function readRelease(prefix) {
  const state = await readState(prefix);
  refuse(!state.release && t('The release has ended.'));
  return state;
}

// Shows the objections to a step. `check` reads the reports again, and throws if there is a kind
// of objection that the user has not overruled.
function objectionFields(state) {
  const element = h('div.stack');
  let shown;
  const draw = (found) => {
    shown = found;
    const notes = Object.values(found).map((text) => note('warn', text));
    fill(element, notes, notes.length > 0 && checkbox(t('Go on anyway'), { name: 'force' }));
  };
  const check = async ({ force }) => {
    const found = objections({ ...(await readState(state.prefix, state)), release: state.release });
    if (Object.keys(found).every((kind) => force && shown[kind])) return;
    draw(found);
    refuse(t('Not all chosen instances are known to run the candidate. Wait, abort, or go on anyway.'));
  };
  draw(objections(state));
  return { element, check };
}

export async function askToWiden(prefix) {
  const state = await readRelease(prefix);
  refuse(whyNotPromote(state));
  const reached = Math.max(0, ...state.release.targets.filter(({ labels }) => labels.size === 0).map(({ percent }) => percent));
  const [target, against] = [targetFields(state, [10, 50].find((percent) => percent > reached) ?? 100), objectionFields(state)];
  const submit = (form) => against.check(form).then(() => widen(state, target.read()));
  const title = t('Widen the release of {name}', { name: escapeBytes(prefix) });
  return dialog({ title, content: [target.fields, against.element], action: t('Widen'), submit });
}

export async function askToPromote(prefix) {
  const state = await readRelease(prefix);
  refuse(whyNotPromote(state));
  const against = objectionFields(state);
  const content = [
    h('p', t('All instances, and all clients that read the keys directly, get these changes at once:')),
    fillWithDiff(h('div'), state.promoted.values, state.candidate.values),
    state.reports?.every(({ version }) => version !== state.release.version) && note('neutral', t('No instance runs the candidate.')),
    against.element,
  ];
  const submit = (form) => against.check(form).then(() => promote(state));
  const title = t('Promote the candidate of {name}', { name: escapeBytes(prefix) });
  return dialog({ title, content, action: t('Promote'), submit, style: 'wide' });
}

export async function askToAbort(prefix) {
  const state = await readRelease(prefix);
  const content = [h('p', t('The candidate is deleted, and its instances go back to the promoted version.')), noteField()];
  const title = t('Abort the release of {name}?', { name: escapeBytes(prefix) });
  return confirmDanger(title, content, t('Abort'), (form) => abort(state, form.note));
}
