/** `role put | get | ls | rm`: which tokens of an OpenID Connect provider get temporary keys. */

import type { Command } from 'commander'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { roleArn, roleLimits } from '../../model/roles/rules.ts'
import { checkedRole } from '../../model/roles/settings.ts'
import type { RoleEntry, RoleSettings } from '../../sdk/roles/types.ts'
import { type CommonOptions, parseTime, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { readText } from '../data/local/text.ts'
import { examples, showName, table } from '../format.ts'
import { collect } from './users.ts'

interface PutFlags extends CommonOptions {
  readonly issuer: string
  readonly audience: string
  readonly condition?: readonly string[]
  readonly user?: string
  readonly group?: readonly string[]
  readonly groupsClaim?: string
  readonly consoleLogin?: boolean
  readonly maxSession?: string
  readonly issuerCa?: string
  readonly keySet?: string
}

/** A provider's group may be a name of LDAP, so it ends at the last `=`. */
const pairForms = {
  '--condition': { pattern: /^([^=]+)=(.+)$/s, form: 'CLAIM=PATTERN' },
  '--group': { pattern: /^(.+)=([^=]+)$/s, form: 'VALUE=GROUP' },
}

function listsOf(flag: keyof typeof pairForms, pairs: readonly string[]): Record<string, string[]> {
  const { pattern, form } = pairForms[flag]
  const lists = new Map<string, string[]>()
  for (const pair of pairs) {
    const [, name, value = ''] = pattern.exec(pair) ?? []
    if (name === undefined) throw new StoreError('USAGE', `${flag} ${quote(pair)} is not ${form}`)
    lists.set(name, [...(lists.get(name) ?? []), value])
  }
  return Object.fromEntries(lists)
}

async function settingsOf(flags: PutFlags, surroundings: Surroundings): Promise<RoleSettings> {
  const { issuer, audience, user, groupsClaim, consoleLogin, maxSession, issuerCa, keySet } = flags
  if ((user === undefined) === (flags.group === undefined)) {
    throw new StoreError('USAGE', 'a role needs either --user NAME or --group VALUE=GROUP')
  }
  const maxMs = roleLimits.sessionSecondsMax * 1000
  return checkedRole({
    issuer,
    audience,
    conditions: listsOf('--condition', flags.condition ?? []),
    user,
    groups: flags.group && listsOf('--group', flags.group),
    groupsClaim,
    consoleLogin,
    maxSessionSeconds: maxSession === undefined ? undefined : parseTime(maxSession, '--max-session', maxMs) / 1000,
    ca: issuerCa === undefined ? undefined : await readText(surroundings, issuerCa),
    keySet: keySet === undefined ? undefined : await readText(surroundings, keySet),
  })
}

async function put(run: Run, name: string, settings: RoleSettings): Promise<void> {
  const { roles } = run.store.access
  // The role may be new, or the caller may lack the right to read it.
  const before = await roles.get(name, run.limits).catch((error: unknown) => {
    if (isStoreError(error) && (error.code === 'NOT_FOUND' || error.code === 'PERMISSION_DENIED')) return undefined
    throw error
  })
  await roles.put(name, settings, run.limits)
  const hasEnded = before !== undefined && (await roles.get(name, run.limits)).revision !== before.revision
  const remark = hasEnded ? '\nIts earlier sessions, and the keys that they created, have ended.' : ''
  const arn = roleArn(name)
  run.result({ name, arn }, `stored role ${name}: ${arn}${remark}`)
}

function rightsOf({ settings: { user, groups = {} }, isUserRemoved }: RoleEntry): string {
  if (user !== undefined) return `user ${user}${isUserRemoved ? ' (removed: put the role again)' : ''}`
  return `groups ${[...new Set(Object.values(groups).flat())].sort().join(', ')}`
}

function showRole(role: RoleEntry): string {
  const {
    issuer,
    audience,
    conditions,
    groups = {},
    groupsClaim,
    consoleLogin,
    maxSessionSeconds,
    ca,
    keySet,
  } = role.settings
  const fetched = ca === undefined ? 'from the issuer' : 'from the issuer, with its own CA'
  const rows = [
    ['arn', role.arn],
    ['issuer', issuer],
    ['audience', audience],
    ['keys', keySet === undefined ? fetched : 'stored in the role'],
    ...Object.entries(conditions).map(([claim, patterns]) => ['condition', `${claim} = ${patterns.join(' or ')}`]),
    ['rights', rightsOf(role)],
    ...Object.entries(groups).map(([value, names]) => ['map', `${groupsClaim} = ${value} gives ${names.join(', ')}`]),
    ['console login', consoleLogin ? 'yes' : 'no'],
    ['max session', `${maxSessionSeconds} s`],
  ]
  return rows.map(([label = '', value = '']) => `${label.padEnd(15)}${showName(value)}`).join('\n')
}

async function list(run: Run): Promise<void> {
  const roles = await run.store.access.roles.list(run.limits)
  const rows = roles.map((role) => [
    role.name,
    showName(role.settings.issuer),
    showName(role.settings.audience),
    rightsOf(role),
  ])
  run.result({ roles }, rows.length === 0 ? 'no roles' : table(['NAME', 'ISSUER', 'AUDIENCE', 'RIGHTS'], rows))
}

export function addRoleCommands(program: Command, surroundings: Surroundings): void {
  const role = program.command('role').description('give temporary keys for the tokens of an OpenID Connect provider')
  withCommon(role.command('put <name>'))
    .description('create or replace a role; a change that takes anything away ends the keys that came from it')
    .requiredOption('--issuer <url>', "the token's claim iss")
    .requiredOption('--audience <text>', "a value of the token's claim aud")
    .option('--condition <claim=pattern>', 'a claim that must match, with * and ? as wildcards; repeatable', collect)
    .option('--user <name>', 'the user that every session acts as')
    .option('--group <value=group>', 'give a group to tokens with this value in the groups claim; repeatable', collect)
    .option('--groups-claim <claim>', 'the claim that --group reads (default: groups)')
    .option('--console-login', 'its sessions are logins of people, who may create keys that expire')
    .option('--max-session <time>', 'the longest session (default: 1h, or 12h with --console-login)')
    .option('--issuer-ca <file>', "the CA of the issuer's HTTPS certificate")
    .option('--key-set <file>', 'the public keys of an issuer that meta nodes cannot ask, as a JWK Set')
    .addHelpText(
      'after',
      examples(
        'holdfast role put ci --issuer https://ci.example.com --audience holdfast --condition sub=deploy --user ci',
        'holdfast role put staff --issuer https://id.example.com --audience holdfast --group eng=dev --console-login',
      ),
    )
    .action(async (name: string, flags: PutFlags) => {
      const settings = await settingsOf(flags, surroundings)
      await runWithStore(surroundings, flags, (run) => put(run, name, settings))
    })
  withCommon(role.command('get <name>'))
    .description('show a role')
    .action((name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const found = await run.store.access.roles.get(name, run.limits)
        run.result(found, showRole(found))
      }),
    )
  withCommon(role.command('ls'))
    .description('list the roles')
    .action((flags: CommonOptions) => runWithStore(surroundings, flags, list))
  withCommon(role.command('rm <name>'))
    .description('remove a role, and end the keys that came from it')
    .action((name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        await run.store.access.roles.remove(name, run.limits)
        run.result({ name, removed: true }, `removed role ${name}`)
      }),
    )
}
