// Helpers of both pages: texts, elements, requests and the login.
import { texts } from './texts.js';

export const language = localStorage.language ?? (navigator.language.startsWith('zh') ? 'zh' : 'en');
document.documentElement.lang = language;

export const t = (key, value = '') => texts[key]?.[language === 'zh' ? 1 : 0].replace('{}', () => value) ?? key;
export const money = (cents) => (cents / 100).toLocaleString(language, { style: 'currency', currency: 'USD', currencyDisplay: 'narrowSymbol' });
export const date = (ms) => new Date(ms).toLocaleString(language, { dateStyle: 'medium', timeStyle: 'short' });

// el('p.hint', {title: 'x'}, 'text') makes an element. Strings become text, never HTML, so data cannot inject code.
export function el(selector, ...parts) {
  const [tag, ...classes] = selector.split('.');
  const element = document.createElement(tag);
  element.className = classes.join(' ');
  for (const part of parts.flat(2)) {
    if (part?.constructor === Object) Object.assign(element, part);
    else if (part) element.append(part);
  }
  return element;
}

let noticeTimer;
export function notify(text) {
  const notice = Object.assign(document.querySelector('#notice'), { textContent: text, hidden: false });
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => (notice.hidden = true), 4000);
}

// Wraps an event handler: its button is disabled while it runs, and a failure is shown.
export const action = (work) => async (event) => {
  event.preventDefault();
  const button = event.submitter ?? event.currentTarget;
  button.disabled = true;
  await work(event).catch((error) => notify(error.message));
  button.disabled = false;
};

export const session = () => JSON.parse(localStorage.session ?? 'null');
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
export const newKey = () => crypto.getRandomValues(new Uint32Array(4)).join('-');

// Every request is idempotent, so it is safe to send it again with the same key when it gets no reply.
export async function api(method, path, body, key = newKey()) {
  const headers = { 'Idempotency-Key': key, ...(session() && { Authorization: `Bearer ${session().token}` }) };
  for (let attempt = 0; attempt < 6; attempt++) {
    const response = await fetch(`/api/${path}`, { method, headers, body: JSON.stringify(body) }).catch(() => null);
    if (!response || response.status > 500) {
      await sleep(100 * 2 ** attempt);
      continue;
    }
    const reply = await response.json().catch(() => ({ code: response.status === 413 ? 'too_large' : 'not_found' }));
    if (response.ok) return reply;
    if (reply.code === 'login_needed') localStorage.removeItem('session');
    throw Object.assign(new Error(texts[reply.code] ? t(reply.code) : reply.message), { code: reply.code });
  }
  throw new Error(t('unavailable'));
}

export const field = (name, selector, properties) => el('label', t(name), el(selector, { name, required: true, ...properties }));

export function loginForm(onLogin, { mayRegister }) {
  const submit = action(async ({ target, submitter }) => {
    const { name, password } = Object.fromEntries(new FormData(target));
    localStorage.session = JSON.stringify(await api('POST', submitter.value, { name: name.trim().toLowerCase(), password }));
    onLogin();
  });
  return el('form.card.narrow', { onsubmit: submit },
    el('h1', t('logIn')),
    field('name', 'input', { autocomplete: 'username', autocapitalize: 'none', maxLength: 64 }),
    field('password', 'input', { type: 'password', autocomplete: 'current-password' }),
    el('button', { value: 'users/login' }, t('logIn')),
    mayRegister && el('button.plain', { value: 'users' }, t('register')));
}

export function showHeader(...links) {
  const logOut = action(async () => {
    await api('POST', 'users/logout').catch((error) => error.code === 'login_needed' || Promise.reject(error));
    localStorage.removeItem('session');
    location.reload();
  });
  const switchLanguage = () => {
    localStorage.language = language === 'zh' ? 'en' : 'zh';
    location.reload();
  };
  document.title = t('shop');
  document.querySelector('header').replaceChildren(
    el('a.brand', { href: '/' }, el('img', { src: 'icon.svg', alt: '' }), t('shop')),
    el('nav', links),
    el('div.account',
      session() && el('button.link', { onclick: logOut }, t('logOut', session().name)),
      el('button.link', { onclick: switchLanguage }, t('otherLanguage'))));
}

export const show = (...parts) => document.querySelector('main').replaceChildren(el('div', ...parts));
