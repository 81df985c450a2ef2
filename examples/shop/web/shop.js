// The customers' page. Each view is a function that returns its elements.
import { action, api, date, el, field, language, loginForm, money, newKey, notify, session, show, showHeader, sleep, t } from './common.js';

const isClerk = () => session()?.role === 'clerk';
const nameOf = (item) => (language === 'zh' ? item.name_zh : item.name);
const badge = (status) => el(`span.badge.${status}`, t(status));
const go = (path) => (location.hash === `#/${path}` ? render() : (location.hash = `#/${path}`));

// Each change replaces the whole cart, so quick clicks must take turns.
let lastChange = Promise.resolve();
async function changeCart(id, change) {
  await (lastChange = lastChange.catch(() => {}).then(async () => {
    const { items } = await api('GET', 'cart');
    items[id] = (items[id] ?? 0) + change;
    if (items[id] <= 0) delete items[id];
    await api('PUT', 'cart', { items });
  }));
  await render();
}

async function goodsView() {
  const add = (id, item) => action(async () => {
    if (!session()) return go('login');
    await changeCart(id, 1);
    notify(t('added', nameOf(item)));
  });
  return [
    el('div.hero', el('h1', t('headline')), el('p.hint', t('tagline'))),
    el('div.goods', Object.entries(await api('GET', 'items')).map(([id, item]) =>
      el('article.card', { id: `item-${id}` },
        el('div.picture', el('img', { src: `/pictures.svg#${item.picture}`, alt: '', width: 88, height: 88 })),
        el('h2', nameOf(item)),
        el('p.row', el('b', money(item.cents)), el('span.hint', item.available < 1000 && t('left', item.available))),
        el('button', { onclick: add(id, item), disabled: !item.available }, t(item.available ? 'add' : 'soldOut'))))),
  ];
}

async function cartView() {
  const [{ items }, goods] = await Promise.all([api('GET', 'cart'), api('GET', 'items')]);
  const lines = Object.entries(items);
  if (!lines.length) return [el('h1', t('cart')), el('p.hint', t('emptyCart'))];
  const cents = lines.reduce((sum, [id, count]) => sum + count * goods[id].cents, 0);
  // A second click has the same key, so it cannot place a second order.
  const key = newKey();
  const order = action(async () => go(`orders/${(await api('POST', 'orders', { items, cents }, key)).id}`));
  const step = (id, change, sign, label) => el('button.plain.small', { onclick: action(() => changeCart(id, change)), ariaLabel: t(label) }, sign);
  return el('div.card.narrow',
    el('h1', t('cart')),
    lines.map(([id, count]) => el('p.row',
      el('span.grow', nameOf(goods[id])),
      step(id, -1, '−', 'fewer'), `${count}`, step(id, 1, '+', 'more'),
      el('span.amount', money(count * goods[id].cents)))),
    el('p.row.total', t('total'), el('span', money(cents))),
    el('button', { onclick: order }, t('placeOrder')),
    el('p.hint', t('held')));
}

// Returns a list that loads its next page on request, or null if it is empty.
async function pagedList(path, line) {
  const list = el('div.card.list');
  const load = async (after) => {
    const { items, next } = await api('GET', `${path}?after=${after}`);
    list.querySelector('button')?.remove();
    list.append(...items.map(line));
    if (next) list.append(el('button.plain', { onclick: action(() => load(next)) }, t('older')));
  };
  await load('');
  return list.hasChildNodes() ? list : null;
}

async function ordersView() {
  const line = (id, ...parts) => el('a.row', { href: `#/orders/${id}` }, ...parts);
  const [orders, mails] = await Promise.all([
    pagedList('orders', (order) => line(order.id, el('span.grow', date(order.placed_ms)), badge(order.status), el('span.amount', money(order.cents)))),
    pagedList('users/mails', (mail) => line(mail.order, el('span.grow', `${t('order')} ${mail.order}`), badge(mail.status))),
  ]);
  return [el('h1', t('orders')), orders ?? el('p.hint', t('noOrders')), mails && [el('h2', t('mails')), mails]];
}

// The order service replies to `seen=` when a watch reports the next status.
async function orderView(id) {
  let [order, goods] = await Promise.all([api('GET', `orders/${id}?seen=-1`), api('GET', 'items')]);
  const card = el('form.card.narrow', { onsubmit: action(({ target }) => api('POST', `payments/${id}`, { card: target.card.value })) });
  const draw = () => card.replaceChildren(...el('div',
    el('div.row', el('h1', t('order')), el('span', { role: 'status' }, badge(order.status))),
    el('p.hint', `#${order.number} · ${date(order.placed_ms)}`),
    Object.entries(order.items).map(([item, count]) => el('p.row', nameOf(goods[item]), el('span', `× ${count}`))),
    el('p.row.total', t('total'), el('span', money(order.cents))),
    ['open', 'refused'].includes(order.status) && [
      el('label', t('card'), el('select', { name: 'card' }, ['good', 'slow', 'twice', 'bad'].map((value) => el('option', { value }, t(value))))),
      el('button', t('pay', money(order.cents))),
    ]).children);
  const follow = async (view) => {
    while (view === renderings && session()) {
      const next = await api('GET', `orders/${id}?seen=${order.sequence}`).catch(() => sleep(1000));
      if (next?.sequence > order.sequence) {
        order = next;
        draw();
      }
    }
  };
  draw();
  follow(renderings);
  return card;
}

async function articlesView() {
  const line = (article) =>
    el('a.row', { href: `#/articles/${article.id}`, lang: article.language }, el('b.grow', article.title), el('span.hint', date(article.published_ms)));
  return [el('div.row', el('h1', t('articles')), isClerk() && el('a', { href: '#/edit' }, t('write'))), await pagedList('articles', line)];
}

async function articleView(id) {
  const article = await api('GET', `articles/${id}`);
  const paragraphs = ({ text }) => text.split(/\n\s*\n/).map((paragraph) => el('p', paragraph));
  const byline = (each) => `${each.author} · ${date(each.edited_ms)} · ${t('version', each.version)}`;
  const showHistory = action(async ({ target }) => {
    const { items } = await api('GET', `articles/${id}/history`);
    target.replaceWith(...items.map((each) => el('details', el('summary', byline(each)), el('h2', each.title), paragraphs(each))));
  });
  return el('article.card.text',
    el('h1', article.title),
    el('p.row.hint', byline(article), isClerk() && el('a', { href: `#/edit/${id}` }, t('edit'))),
    paragraphs(article),
    article.version > 1 && el('button.plain', { onclick: showHistory }, t('history')));
}

async function editView(id) {
  const old = id ? await api('GET', `articles/${id}`) : { id: newKey(), title: '', text: '', version: 0, language };
  const publish = action(async ({ target }) => {
    await api('PUT', `articles/${old.id}`, { ...old, ...Object.fromEntries(new FormData(target)) });
    go(`articles/${old.id}`);
  });
  return el('form.card.text', { onsubmit: publish },
    field('title', 'input', { value: old.title, maxLength: 200 }), field('text', 'textarea', { value: old.text, rows: 14, maxLength: 16000 }), el('button', t('publish')));
}

const loginView = async () => loginForm(() => (location.hash === '#/login' ? go('') : render()), { mayRegister: true });

let renderings = 0;
async function render() {
  const view = ++renderings;
  const [, page = '', id] = location.hash.split('/');
  const views = { __proto__: null, cart: cartView, orders: id ? orderView : ordersView, articles: id ? articleView : articlesView, edit: editView, login: loginView };
  const [content, cart] = await Promise.all([
    (views[page] ?? goodsView)(id).catch((error) => (error.code === 'login_needed' ? loginView() : el('p.hint', error.message))),
    session() && api('GET', 'cart').catch(() => null),
  ]);
  if (view !== renderings) return;
  const count = Object.values(cart?.items ?? {}).reduce((sum, each) => sum + each, 0);
  const link = (path, ...text) => el('a', { href: `#/${path}`, ariaCurrent: path === page ? 'page' : null }, ...text);
  showHeader(link('', t('goods')), link('articles', t('articles')),
    session() ? [link('orders', t('orders')), link('cart', t('cart'), count && el('span.count', `${count}`))] : link('login', t('logIn')),
    isClerk() && el('a', { href: 'operator.html' }, t('operator')));
  show(content);
}

addEventListener('hashchange', render);
render();
