// Builds elements, and the parts that all pages share.
//
// Strings become only text nodes and attributes, never HTML; the Content-Security-Policy enforces it.
import { escapeBytes, t } from './text.js';

const SVG_TAGS = new Set(['svg', 'g', 'path', 'circle', 'line', 'rect', 'text']);

const toNodes = (children) => children.flat(Infinity).filter((child) => child || child === 0);

// h('a.button.primary', { href, onclick }, 'text', child, [children]); the attributes are optional.
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = SVG_TAGS.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  if (classes.length > 0) element.setAttribute('class', classes.join(' '));
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith('on')) element[name] = value;
    else if (name === 'style') Object.assign(element.style, value);
    else if (value || value === 0) element.setAttribute(name, value === true ? '' : value);
  }
  element.append(...toNodes(children));
  return element;
}

export const fill = (parent, ...children) => parent.replaceChildren(...toNodes(children));

// Like fill, but changes the existing elements, so that a live page keeps its focus and selection.
// The children must not contain inputs or refer to their own elements.
export function patch(parent, ...children) {
  const wanted = toNodes(children).map((child) => (child instanceof Node ? child : new Text(child)));
  wanted.forEach((node, at) => {
    const old = parent.childNodes[at];
    if (!old) parent.append(node);
    else if (old.nodeName !== node.nodeName || old.dataset?.id !== node.dataset?.id) old.replaceWith(node);
    else if (old instanceof Element) patchElement(old, node);
    else if (old.data !== node.data) old.data = node.data;
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

function patchElement(old, wanted) {
  for (const name of old.getAttributeNames()) if (!wanted.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of wanted.attributes) {
    if (name === 'style') old.style.cssText = value;
    else if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  old.onclick = wanted.onclick;
  patch(old, [...wanted.childNodes]);
}

const ICONS = {
  overview: 'M8 1.5a2 2 0 1 0 .01 0M3.5 10a2 2 0 1 0 .01 0M12.5 10a2 2 0 1 0 .01 0M7 5.3l-2.5 4.9M9 5.3l2.5 4.9M5.5 12h5',
  key: 'M2 11a3 3 0 1 0 6 0a3 3 0 1 0-6 0M7.2 8.8L13.5 2.5M11.5 4.5l2 2M9.5 6.5L11 8',
  folder: 'M2 4.5a1 1 0 0 1 1-1h3l1.5 1.7H13a1 1 0 0 1 1 1V12a1 1 0 0 1-1 1H3a1 1 0 0 1-1-1z',
  table: 'M2 3h12v10H2zM2 6.5h12M2 9.8h12M6 6.5V13',
  release: 'M3.5 14V2.5M3.5 3h9l-2 3 2 3h-9',
  service: 'M2.5 2.5h11v4.5h-11zM2.5 9h11v4.5h-11zM5 4.7v.1M5 11.2v.1',
  watch: 'M1.5 8h3l2-5 3 10 2-5h3',
  lease: 'M4 2h8M4 14h8M5 2v2.5L8 8l3-3.5V2M5 14v-2.5L8 8l3 3.5V14',
  user: 'M5.3 5a2.7 2.7 0 1 0 5.4 0a2.7 2.7 0 1 0-5.4 0M2.7 14c.5-5 10.1-5 10.6 0',
  alarm: 'M3 11.5h10L11.8 9.5V6.3a3.8 3.8 0 0 0-7.6 0v3.2zM6.7 14h2.6',
  archive: 'M2 3h12v3H2zM3 6v7h10V6M6.5 9h3',
  clock: 'M2 8a6 6 0 1 0 12 0A6 6 0 1 0 2 8M8 4.7V8l2.2 1.5',
  search: 'M2.5 7a4.5 4.5 0 1 0 9 0a4.5 4.5 0 1 0-9 0M10.3 10.3L14 14',
  theme: 'M13.5 9.5A5.8 5.8 0 1 1 6.5 2.5a4.8 4.8 0 0 0 7 7z',
  lock: 'M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2',
  warning: 'M8 2.3l6.3 11H1.7zM8 6.5v3M8 11.4v.1',
  info: 'M2 8a6 6 0 1 0 12 0A6 6 0 1 0 2 8M8 7.5V11M8 5.1v.1',
  check: 'M3 8.5l3.3 3.3L13 4.7',
  plus: 'M8 3v10M3 8h10',
  close: 'M4.5 4.5l7 7M11.5 4.5l-7 7',
  back: 'M10 3L5 8l5 5',
  undo: 'M5.5 3L2.5 6l3 3M2.5 6H10a3.5 3.5 0 0 1 0 7H7',
  download: 'M8 2v8M4.7 7L8 10.3 11.3 7M2.5 13.5h11',
  copy: 'M5.5 5.5h8v8h-8zM10.5 3V2.5h-8v8H3',
  exit: 'M6.5 2.5h-4v11h4M6 8h8M11 5l3 3-3 3',
};

export const icon = (name) => h('svg.icon', { viewBox: '0 0 16 16', 'aria-hidden': 'true' }, h('path', { d: ICONS[name] }));

// A failure of `action` is shown as a toast. With `hidesLabel`, only screen readers get the label.
export function button(label, action, { kind = 'plain', symbol, hidesLabel, disabled } = {}) {
  let isRunning = false; // a double click must not open two dialogs
  const onclick = async () => {
    if (isRunning) return;
    isRunning = true;
    try {
      await action();
    } catch (error) {
      if (error.name !== 'AbortError') toast(error.message, 'bad');
    }
    isRunning = false;
  };
  const name = hidesLabel && { 'aria-label': label, title: label };
  return h(`button.${kind}`, { type: 'button', onclick, disabled, ...name }, symbol && icon(symbol), !hidesLabel && label);
}

export const toasts = h('div.toasts', { role: 'status' });

export function toast(text, level = 'good') {
  const element = h(`div.toast.${level}`, icon(level === 'good' ? 'check' : 'warning'), h('span', text));
  fill(toasts, element);
  setTimeout(() => element.remove(), level === 'good' ? 4000 : 10000);
}

// The levels are good, warn, bad, accent and neutral.
export const badge = (text, level = 'neutral') => h(`span.badge.${level}`, text);
export const note = (level, ...content) =>
  h(`div.note.${level}`, icon({ neutral: 'info', good: 'check' }[level] ?? 'warning'), h('div', content));
export const empty = (symbol, title, hint) => h('div.empty', icon(symbol), h('strong', title), hint && h('p', hint));
export const needsRoot = () =>
  h('section.card', empty('lock', t('This page needs the role root'), t('Log in as an administrator to see it.')));
export const tile = (label, value, hint) => h('div.tile', h('span', label), h('strong', value), h('small', hint));
export const meter = (share, level = 'accent') =>
  h(`span.meter.${level}`, h('span', { style: { width: `${Math.min(100, share * 100)}%` } }));
export const facts = (...pairs) => h('dl.facts', pairs.filter(Boolean).map(([name, value]) => h('div', h('dt', name), h('dd', value))));

export const heading = (title, hint, ...actions) =>
  h('header.heading', h('div', h('h1', { tabindex: -1 }, title), h('p', hint)), h('div.actions', actions));

export const card = (title, actions, ...content) =>
  h('section.card', h('header', h('h2', title), h('div.actions', actions)), content);

// On a phone each row becomes a block, and each cell shows the name of its column.
export function table(columns, rows) {
  const toRow = ({ id, cells }) =>
    h('tr', { 'data-id': id }, cells.map((cell, at) => h('td', { 'data-label': columns[at] }, h('div', cell))));
  return h('table', h('thead', h('tr', columns.map((name) => h(name ? 'th' : 'td', name)))), h('tbody', rows.map(toRow)));
}

export function link(page, parameters = {}) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value)).toString();
  return `#/${page}${query && '?'}${query}`;
}

export const folderOf = (key) => key.slice(0, key.lastIndexOf('/') + 1);
export const keyLink = (key) =>
  h('a.mono', { href: link('keys', { folder: escapeBytes(folderOf(key)), key: escapeBytes(key) }) }, escapeBytes(key));

// Browsers offer the clipboard only with TLS or on localhost.
export function copyButton(text) {
  const copy = () => navigator.clipboard.writeText(text).then(() => toast(t('Copied.')));
  return navigator.clipboard && button(t('Copy'), copy, { kind: 'quiet', symbol: 'copy', hidesLabel: true });
}

export const command = (text) => h('div.command', h('pre', { tabindex: 0 }, text), copyButton(text));

export function download(name, parts) {
  const href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }));
  h('a', { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000);
}

// ---- forms ----

export const input = (attributes) => h('input', { autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', ...attributes });
export const field = (label, control, hint) => h('div.field', h('label', h('span', label), control), hint && h('small', hint));
export const noteField = () =>
  field(t('Note'), input({ name: 'note', placeholder: t('The reason for the change, shown in the history.') }));
export const checkbox = (label, attributes) => h('label.check', h('input', { type: 'checkbox', ...attributes }), label);
export const select = (name, options) => h('select', { name }, options.map(([value, label]) => h('option', { value }, label)));

// Shows a modal form, and resolves to whether it was submitted. If `submit` throws, the form stays
// open with its input and shows the error. Without `submit` it only shows its content.
export function dialog({ title, content, action, submit, kind = 'primary', style = 'narrow' }) {
  const problem = h('div', { role: 'alert' });
  const confirm = submit && h(`button.${kind}`, action);
  const cancel = style !== 'login' && button(submit ? t('Cancel') : t('Close'), () => element.close());
  const onsubmit = async (event) => {
    event.preventDefault();
    if (!submit || confirm.ariaBusy) return;
    confirm.ariaBusy = 'true';
    try {
      await submit(Object.fromEntries(new FormData(event.target)));
      element.close('done');
    } catch (error) {
      fill(problem, note('bad', error.message));
    }
    confirm.ariaBusy = null;
  };
  // A held Enter would submit again, and so accept a warning before anyone has read it.
  const onkeydown = (event) => {
    if (event.key === 'Enter' && event.repeat && event.target.type !== 'textarea') event.preventDefault();
    else if (event.key === 'Enter' && (event.ctrlKey || event.metaKey) && event.target.type === 'text') {
      event.preventDefault();
      form.requestSubmit();
    }
  };
  const form = h('form', { onsubmit, onkeydown }, h('h2', title), h('div.content', content), problem, h('footer', cancel, confirm));
  const element = h(`dialog.${style}`, { 'aria-label': title }, form);
  document.body.append(element);
  element.showModal();
  return new Promise((resolve) => {
    element.onclose = () => {
      element.remove();
      resolve(element.returnValue === 'done');
    };
  });
}

export const closeDialogs = () => document.querySelectorAll('dialog:not(.login)').forEach((each) => each.close());
export const confirmDanger = (title, content, action, submit) => dialog({ title, content, action, submit, kind: 'danger' });

// Fills `parent` with the result of `load`, or with its error and a button to try again.
export async function show(parent, load, signal) {
  try {
    const content = await load();
    if (!signal.aborted) patch(parent, content);
  } catch (error) {
    if (!signal.aborted) fill(parent, failure(error, () => show(parent, load, signal)));
  }
}

// Returns a function to call after each input. When the user pauses, `parent` gets the result of `load`.
export function whenIdle(parent, load) {
  let calls = 0;
  return async () => {
    const call = (calls += 1);
    parent.ariaBusy = 'true';
    await sleep(400);
    if (call !== calls || !parent.isConnected) return;
    const content = await load().catch((error) => note('bad', error.message));
    if (call !== calls) return;
    fill(parent, content);
    parent.ariaBusy = null;
  };
}

export const failure = (error, retry) => h('div.failure', { role: 'alert' }, note('bad', error.message), button(t('Try again'), retry));

// Returns a function that aborts the signal from its previous call and returns a new one.
export function renewable(parent) {
  let controller;
  return () => {
    controller?.abort();
    controller = new AbortController();
    return AbortSignal.any([parent, controller.signal]);
  };
}

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
