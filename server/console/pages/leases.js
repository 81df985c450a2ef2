// Lists leases with their remaining time and their keys, and revokes them.
import { call } from './api.js';
import { cluster, onCluster } from './cluster.js';
import { formatCount, formatId, formatSeconds, fromBase64, number, t } from './text.js';
import { button, confirmDanger, empty, fill, h, heading, icon, input, keyLink, link, meter, show, table, toast } from './ui.js';

const LEASES_PER_PAGE = 20;
const RELISTED_MAX = 1000; // a longer list is read only once
const KEYS_SHOWN_MAX = 3;

function keyList(keys = [], shownMax = KEYS_SHOWN_MAX) {
  return [
    keys.slice(0, shownMax).map((key) => h('div', keyLink(fromBase64(key)))),
    keys.length > shownMax && h('small', t('and {count} more', { count: formatCount(keys.length - shownMax) })),
    keys.length === 0 && h('small', t('none')),
  ];
}

async function revoke(ID) {
  const { keys } = await call('lease/timetolive', { ID, keys: true });
  const text = [h('p', t('This deletes the keys of the lease:')), h('div', keyList(keys, 20))];
  const name = { name: formatId(ID) };
  const submit = () => call('lease/revoke', { ID });
  if (await confirmDanger(t('Revoke {name}?', name), text, t('Revoke'), submit)) toast(t('Revoked {name}.', name));
}

function toRow({ ID, TTL, grantedTTL, keys }) {
  const left = h('small', t('{left} of {all}', { left: formatSeconds(number(TTL)), all: formatSeconds(grantedTTL) }));
  const action = button(t('Revoke'), () => revoke(ID), { kind: 'quiet' });
  return { id: ID, cells: [h('span.mono', formatId(ID)), [meter(number(TTL) / grantedTTL), left], keyList(keys), action] };
}

export function leasesPage(root, { id }, signal) {
  const content = h('div');
  const keysOf = new Map(); // a lease may have very many keys, so long lists are read only once
  let ids = null;
  let first = 0;
  let isLoading = false;

  const readLease = async (ID) => {
    const lease = await call('lease/timetolive', { ID, keys: !keysOf.has(ID) }, signal);
    if (lease.keys?.length > RELISTED_MAX) keysOf.set(ID, lease.keys);
    return { keys: keysOf.get(ID), ...lease };
  };
  const turnPage = (step) => {
    first += step * LEASES_PER_PAGE;
    return show(content, load, signal);
  };
  const load = async () => {
    if (id) ids = /^[0-9a-f]{1,16}$/i.test(id) ? [String(BigInt.asIntN(64, BigInt(`0x${id}`)))] : [];
    else if (!ids || ids.length <= RELISTED_MAX) ids = ((await call('lease/leases', {}, signal)).leases ?? []).map(({ ID }) => ID);
    if (first >= ids.length || first < 0) first = 0;
    const last = Math.min(first + LEASES_PER_PAGE, ids.length);
    const leases = (await Promise.all(ids.slice(first, last).map(readLease))).filter(({ TTL }) => number(TTL) >= 0);
    return [
      leases.length > 0 ? table([t('ID'), t('Time left'), t('Keys'), ''], leases.map(toRow))
        : empty('lease', id ? t('No lease has this ID') : t('No leases'), t('Programs use leases for locks and to register services.')),
      ids.length > LEASES_PER_PAGE && h('footer',
        button(t('Previous'), () => turnPage(-1), { disabled: first === 0 }),
        h('small', t('{left} of {all}', { left: `${formatCount(first + 1)}–${formatCount(last)}`, all: formatCount(ids.length) })),
        button(t('Next'), () => turnPage(1), { disabled: last === ids.length })),
    ];
  };

  const wanted = input({ value: id, placeholder: t('Find a lease by its ID'), 'aria-label': t('Find a lease by its ID') });
  const onsubmit = (event) => {
    event.preventDefault();
    location.hash = link('leases', { id: wanted.value.trim() });
  };
  const count = h('small');
  fill(root, heading(t('Leases'), t('When a lease ends, its keys are deleted.')),
    h('section.card', h('header', h('form.toolbar', { onsubmit }, h('div.search', icon('search'), wanted)), count), content));
  onCluster(signal, async () => {
    fill(count, t('Leases: {count}', { count: formatCount(cluster.leases) }));
    // Each refusal is a line in the audit log, so only the user repeats a failed request.
    if (isLoading || content.querySelector('.failure')) return;
    isLoading = true;
    await show(content, load, signal);
    isLoading = false;
  });
}
