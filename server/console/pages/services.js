// Shows the services and their instances as a resolver sees them (docs/design/config_and_services.md).
import { readableRanges } from './cluster.js';
import { follow, instanceTable, labelChips, labelTexts, listPage } from './live.js';
import { asLabels, asText, asWhole, expect, listFolder, memoize, parseRecord, readAll } from './records.js';
import { escapeBytes, formatCount, formatRate, printable, t } from './text.js';
import { badge, empty, facts, fill, h, heading, link, meter, note, patch } from './ui.js';

const SERVICES = 'services/';
const WEIGHT_MAX = 10_000;

const instanceOf = memoize((kv) => parseRecord(kv, ({ Op, Addr, Weight, Labels }) => {
  const [address, weight, labels] = [asText(Addr), Math.min(asWhole(Weight, 1), WEIGHT_MAX), asLabels(Labels)];
  const words = [address, ...labelTexts(labels)].join(' ').toLowerCase();
  expect(address && asWhole(Op) === 0 && weight >= 0);
  return { address, weight, labels, words, isPermanent: !kv.lease && !kv.expires_at_ms };
}));

async function listServices(signal) {
  const services = [];
  for await (const { rows } of listFolder(SERVICES, 1000, signal)) {
    for (const { folder, count } of rows) services.push({ name: folder?.slice(SERVICES.length, -1), count });
  }
  return services.filter(({ name }) => name).map(({ name, count }) => ({ name, extra: h('small', formatCount(count)) }));
}

function showService(parent, name, signal) {
  const folder = `${SERVICES}${name}/`;
  const ranges = readableRanges(folder);
  const [problem, summary] = [h('div.stack'), h('div')];
  const list = instanceTable([t('Address'), t('Weight'), t('Share of requests'), t('Labels')]);
  const load = (known) => Promise.all(ranges.map((range, at) => readAll(range, { known: known?.[at], signal })));
  const draw = (parts) => {
    const parsed = parts.flatMap(({ kvs }) => [...kvs.keys()].sort().map((key) => instanceOf(kvs.get(key))));
    const byAddress = new Map(parsed.filter(Boolean).reverse().map((instance) => [instance.address, instance]));
    const instances = [...byAddress.keys()].sort().map((address) => byAddress.get(address));
    const total = instances.reduce((sum, { weight }) => sum + weight, 0);
    const skipped = parsed.filter((instance) => !instance).length;
    patch(summary, h('section.card.key',
      h('header', h('h2.mono', escapeBytes(name)), h('div.actions',
        h('a.button.quiet', { href: link('keys', { folder: escapeBytes(folder) }) }, t('Keys and history')))),
      skipped > 0 && note('warn', t('Keys skipped because they are not valid registrations: {count}', { count: formatCount(skipped) })),
      instances.length > 0 && total === 0 && note('warn', t('All instances have weight 0, so none of them gets requests.')),
      instances.length > 0 ? facts([t('Instances'), formatCount(instances.length)], [t('Total weight'), formatCount(total)])
        : ranges.length > 0 ? empty('service', t('No instance is registered'))
          : empty('lock', t('You have no permission to read these keys'))));
    list.show(instances, ({ address, weight, labels, isPermanent }) => [
      [h('span.mono', printable(address)), isPermanent && h('small', t('It has no lease, so it stays if its process dies.'))],
      formatCount(weight),
      weight > 0 ? [meter(weight / total), h('small', `${formatRate(100 * weight / total)}%`)] : badge(t('Gets no requests')),
      labelChips(labels),
    ]);
  };
  fill(parent, problem, summary, list.element);
  follow(problem, load, draw, signal);
}

export const servicesPage = (root, parameters, signal) => listPage(root, parameters, signal, {
  page: 'services',
  symbol: 'service',
  header: heading(t('Services'), t('Service discovery: the instances that are registered right now.')),
  searchLabel: t('Find a service'),
  nothing: [t('No services'),
    t('Programs register under services/ through a client library. This page shows only the services that you may read.')],
  list: () => listServices(signal),
  open: showService,
});
