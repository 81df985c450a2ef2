// The dialogs for the steps of a release. Each asks the server anew, shows what it will do, and
// fails if the keys change before the user agrees.
import { loadEditor, valueEditor } from './code.js';
import { kindOf } from './history.js';
import { changesBetween, describe, readValues, takeStep } from './rollout.js';
import { escapeBytes, formatCount, t, unescapeBytes } from './text.js';
import { button, checkbox, confirmDanger, dialog, field, fill, h, input, note, noteField, whenIdle } from './ui.js';
import { diff } from './value.js';

const CHANGES_PER_BATCH = 20;
const LABEL = /^([^=]+?)\s*=\s*(.*)$/;

// Shows the first `shown` changes of a config. `showMore` gets a larger number.
export function configDiff(changes, showMore, shown = CHANGES_PER_BATCH) {
  const drawChange = (change) => {
    const [old, fresh] = [change.before, change.after].map((bytes) => (bytes === undefined ? null : { bytes }));
    const subject = h('div.subject', h('span.mono', escapeBytes(change.name)), kindOf({ before: old, after: fresh }));
    return h('div.change', subject, diff(old, fresh));
  };
  return h('div.changes', changes.slice(0, shown).map(drawChange), changes.length === 0 && h('small', t('Nothing has changed.')),
    changes.length > shown && h('div.actions', h('small', t('and {count} more', { count: formatCount(changes.length - shown) })),
      button(t('Show more'), () => showMore(shown + 5 * CHANGES_PER_BATCH))));
}

function fillWithDiff(parent, changes, shown) {
  fill(parent, configDiff(changes, (more) => fillWithDiff(parent, changes, more), shown));
  return parent;
}

function refuse(reason) {
  if (reason) throw new Error(reason);
}

// Returns the fields for a target, and a function that reads it.
function targetFields(prefix, suggested) {
  const read = () => {
    const pairs = labels.value.split(',').map((each) => each.trim()).filter(Boolean).map((each) => LABEL.exec(each)?.slice(1));
    refuse((pairs.includes(undefined) || new Map(pairs).size < pairs.length)
      && t('Write the labels as zone=a, tier=web, and use each name only once.'));
    return { percent: Number(percent.value), labels: pairs.map(([name, value]) => ({ name, value })) };
  };
  const reach = h('div', { role: 'status' });
  const count = whenIdle(reach, async () => {
    if (!percent.validity.valid) return null;
    const config = await describe(prefix, read());
    const counts = { count: formatCount(config.chosen_with_target), all: formatCount(config.instances) };
    return h('p', t('After this step, {count} of {all} instances get the candidate.', counts));
  });
  const percent = input({ type: 'number', min: 1, max: 100, value: suggested, required: true, oninput: count });
  const labels = input({ placeholder: 'zone=a, tier=web', oninput: count });
  count();
  return { read, fields: [h('div.row', field(t('Percent'), percent), field(t('Only with these labels'), labels)), reach] };
}

export async function askToStart(prefix) {
  const [config] = await Promise.all([describe(prefix), loadEditor()]);
  const promoted = await readValues(config);
  const values = new Map(promoted);
  const [slot, changes, target] = [h('div'), h('div'), targetFields(prefix, 10)];
  let edited = null; // { name, editor }
  const store = async () => {
    const { name, editor } = edited ?? {};
    const bytes = await editor?.read();
    if (values.has(name)) values.set(name, bytes);
  };
  const review = whenIdle(changes, async () => {
    await store();
    return fillWithDiff(h('div'), changesBetween(promoted, values));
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
    values.set(name, values.get(name) ?? promoted.get(name) ?? '');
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
    h('div.sides',
      h('div', h('div.row', names, button(t('Remove'), () => values.delete(edited?.name) && open(), { kind: 'caution' })),
        h('div.row', newName, addButton), slot),
      h('div', h('h3', t('Changes')), changes)),
    target.fields,
    noteField(),
  ];
  open();
  const submit = async (form) => {
    await store();
    const list = [...values].map(([name, value]) => ({ name: btoa(name), value: btoa(value) }));
    const fields = { values: list, prune: true, base: config.version, target: target.read() };
    const step = await takeStep(config, 'START', fields, form.note);
    refuse(!step.is_written && t('Nothing has changed.'));
  };
  const title = t('Start the release of {name}', { name: escapeBytes(prefix) });
  return dialog({ title, content, action: t('Start'), submit, style: 'huge' });
}

async function describeRelease(prefix) {
  const config = await describe(prefix);
  refuse(!config.release && t('The release has ended.'));
  return config;
}

// Shows the objections to a step. `submit` overrules only the kinds that the user has seen, and
// shows the current ones after a refusal.
function objectionFields(config) {
  const element = h('div.stack');
  let shown;
  const draw = ({ objections }) => {
    shown = objections.map(({ kind }) => kind);
    fill(element, objections.map(({ text }) => note('warn', text)), shown.length > 0 && checkbox(t('Continue anyway'), { name: 'force' }));
  };
  const submit = (form, step, fields) => takeStep(config, step, { ...fields, overruled: form.force ? shown : [] }).catch(async (error) => {
    await describe(config.prefix).then(draw, () => {});
    throw error;
  });
  draw(config);
  return { element, submit };
}

export async function askToWiden(prefix) {
  const config = await describeRelease(prefix);
  refuse(config.release.problem);
  const reached = Math.max(0, ...(config.release.targets ?? []).filter(({ labels }) => !labels).map(({ percent = 0 }) => percent));
  const [target, against] = [targetFields(prefix, [10, 50].find((percent) => percent > reached) ?? 100), objectionFields(config)];
  const submit = (form) => against.submit(form, 'WIDEN', { target: target.read() });
  const title = t('Widen the release of {name}', { name: escapeBytes(prefix) });
  return dialog({ title, content: [target.fields, against.element], action: t('Widen'), submit });
}

export async function askToPromote(prefix) {
  const config = await describeRelease(prefix);
  const { problem, changes, adoption } = config.release;
  refuse(problem);
  const against = objectionFields(config);
  const content = [
    h('p', t('All instances, and all clients that read the keys directly, get these changes at once:')),
    fillWithDiff(h('div'), changes),
    adoption && !adoption.running && note('neutral', t('No instance runs the candidate.')),
    against.element,
  ];
  const title = t('Promote the candidate of {name}', { name: escapeBytes(prefix) });
  return dialog({ title, content, action: t('Promote'), submit: (form) => against.submit(form, 'PROMOTE'), style: 'wide' });
}

export async function askToAbort(prefix) {
  const config = await describeRelease(prefix);
  const content = [h('p', t('The candidate is deleted, and its instances go back to the promoted version.')), noteField()];
  const title = t('Abort the release of {name}?', { name: escapeBytes(prefix) });
  return confirmDanger(title, content, t('Abort'), (form) => takeStep(config, 'ABORT', {}, form.note));
}
