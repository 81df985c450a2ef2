// Users, roles and permissions. Root changes them; other users see only their own.
import { call, decodeRange, encodeRange, NO_END, rangeOfKey, rangeOfPrefix, session } from './api.js';
import { cluster, permissionsOf, poll } from './cluster.js';
import { escapeBytes, t, unescapeBytes } from './text.js';
import {
  badge, button, card, checkbox, confirmDanger, dialog, empty, field, fill, h, heading, input, note, select, show, table, toast,
} from './ui.js';

const ACCESS = { READ: t('read'), WRITE: t('write'), READWRITE: t('read and write') };

const nameField = () => field(t('Name'), input({ name: 'name', required: true }));
const passwordField = () =>
  field(t('Password'), input({ name: 'password', type: 'password', required: true, autocomplete: 'new-password' }));
const form = (title, action, content, submit) => dialog({ title, action, content, submit });

// Each change opens a dialog, and resolves to whether something has changed.
const CHANGES = {
  addUser: () => form(t('Add a user'), t('Add'), [nameField(), passwordField()], (user) => call('auth/user/add', user)),
  addRole: () => form(t('Add a role'), t('Add'), nameField(), (role) => call('auth/role/add', role)),
  setPassword: (name) => form(t('New password for {name}', { name }), t('Save'),
    [h('p', t('This logs the user out everywhere.')), passwordField()], ({ password }) => call('auth/user/changepw', { name, password })),
  grantRole: (user, roles) => form(t('Give {name} a role', { name: user }), t('Add'),
    field(t('Role'), select('role', roles.map((role) => [role, role]))), ({ role }) => call('auth/user/grant', { user, role })),
  revokeRole: (name, role) => confirmDanger(t('Remove {name}?', { name: role }),
    t('{name} loses this role at once.', { name }), t('Remove'), () => call('auth/user/revoke', { name, role })),
  deleteUser: (name) => confirmDanger(t('Delete {name}?', { name }), t('Programs that log in as this user stop working.'), t('Delete'),
    () => call('auth/user/delete', { name })),
  deleteRole: (role) => confirmDanger(t('Delete {name}?', { name: role }), t('All its users lose its permissions at once.'), t('Delete'),
    () => call('auth/role/delete', { role })),
  revokePermission: (role, permission) => confirmDanger(t('Remove {name}?', { name: describeKeys(permission) }),
    t('{name} loses this permission at once.', { name: role }), t('Remove'),
    () => call('auth/role/revoke', { role, key: permission.key, range_end: permission.range_end })),
  grantPermission: (name) => form(t('Give {name} a permission', { name }), t('Add'), [
    field(t('Key or prefix'), input({ name: 'key' }), t('An empty prefix means all keys.')),
    checkbox(t('All keys with this prefix'), { name: 'isPrefix', checked: true }),
    field(t('Permission'), select('permType', Object.entries(ACCESS))),
  ], ({ key, isPrefix, permType }) => {
    const range = (isPrefix ? rangeOfPrefix : rangeOfKey)(unescapeBytes(key));
    return call('auth/role/grant', { name, perm: { permType, ...encodeRange(range) } });
  }),
  enable: () => form(t('Require a login'), t('Require a login'),
    h('p', t('From then on, every client needs a user. Make sure that you know the password of root.')), () => call('auth/enable')),
};

function describeKeys(permission) {
  const { from, to } = decodeRange(permission);
  if (from === '\0' && to === NO_END) return t('All keys');
  if (!permission.range_end) return escapeBytes(from);
  if (to === rangeOfPrefix(from).to) return `${escapeBytes(from)}*`;
  return `${escapeBytes(from)} … ${to === NO_END ? '' : escapeBytes(to)}`;
}

async function readAccess() {
  const names = cluster.is_root ? ((await call('auth/user/list')).users ?? []) : [session.user];
  const users = await Promise.all(names.map(async (name) => ({ name, roles: (await call('auth/user/get', { name })).roles ?? [] })));
  const roleNames = cluster.is_root ? ((await call('auth/role/list')).roles ?? []) : users[0].roles;
  const roles = await Promise.all(roleNames.map(async (name) => ({ name, permissions: name === 'root' ? [] : await permissionsOf(name) })));
  return { users, roles };
}

// `act(label, change, options)` returns a button for root, and nothing for other users.
function drawAccess({ users, roles }, act) {
  const add = { kind: 'quiet', symbol: 'plus', hidesLabel: true };
  const chip = (content, name, change) =>
    h('span.chip', content, act(t('Remove {name}', { name }), change, { kind: 'quiet', symbol: 'close', hidesLabel: true }));
  const userRow = ({ name, roles: granted }) => {
    const others = [...new Set([...roles.map((role) => role.name), 'root'])].filter((role) => !granted.includes(role));
    return { id: name, cells: [
      h('strong', name),
      h('div.chips', granted.map((role) => chip(role, role, () => CHANGES.revokeRole(name, role))),
        others.length > 0 && act(t('Give {name} a role', { name }), () => CHANGES.grantRole(name, others), add)),
      [act(t('Change the password'), () => CHANGES.setPassword(name)), act(t('Delete'), () => CHANGES.deleteUser(name))],
    ] };
  };
  const roleRow = ({ name, permissions }) => {
    const toChip = (each) => chip([h('span.mono', describeKeys(each)), h('small', ACCESS[each.permType ?? 'READ'])],
      describeKeys(each), () => CHANGES.revokePermission(name, each));
    return { id: name, cells: [
      h('strong', name),
      name === 'root' ? badge(t('May do everything'), 'accent')
        : h('div.chips', permissions.map(toChip), act(t('Give {name} a permission', { name }), () => CHANGES.grantPermission(name), add)),
      act(t('Delete'), () => CHANGES.deleteRole(name)),
    ] };
  };
  return [
    !cluster.auth_enabled && note('warn', h('div.split', t('Logins are off: everybody who can connect may read and change everything.'),
      act(t('Require a login'), CHANGES.enable, { kind: 'plain' }))),
    !cluster.is_root && note('neutral', t('You see your own user and roles. Changes need the role root.')),
    card(t('Users'), act(t('Add a user'), CHANGES.addUser, { kind: 'plain', symbol: 'plus' }),
      users.length > 0 ? table([t('Name'), t('Roles'), ''], users.map(userRow))
        : empty('user', t('No users'), t('First add the user root, and give it the role root.'))),
    card(t('Roles'), act(t('Add a role'), CHANGES.addRole, { kind: 'plain', symbol: 'plus' }),
      roles.length > 0 ? table([t('Name'), t('Permissions'), ''], roles.map(roleRow))
        : empty('lock', t('No roles'), t('A role allows its users to read or write certain keys.'))),
  ];
}

export function accessPage(root, _, signal) {
  const content = h('div.stack');
  const reload = () => show(content, async () => drawAccess(await readAccess(), act), signal);
  const act = (label, change, options = { kind: 'quiet' }) => cluster.is_root && button(label, async () => {
    if (!(await change())) return;
    toast(t('Saved.'));
    await poll();
    await reload();
  }, options);
  fill(root, heading(t('Users and roles'), t('The same logins and permissions apply to this console and to the API.')), content);
  reload();
}
