/** `user`, `key`, `grant` and `whoami`. A secret is printed once, by the command that creates it. */

import type { Command } from 'commander'
import { parseDuration } from '../../config/units.ts'
import { checkGrantLevel, formatPlace } from '../../model/access/rules.ts'
import { StoreError } from '../../model/errors.ts'
import { checkBucketOrVolumes, quote } from '../../model/names.ts'
import type { CallerIdentity, KeyEntry, NewKey, UserEntry } from '../../sdk/api/access-types.ts'
import {
  type CommonOptions,
  parseTarget,
  type Run,
  runWithStore,
  type Surroundings,
  warn,
  withCommon,
} from '../context.ts'
import { examples, showName, showTime, table } from '../format.ts'

interface KeyFlags extends CommonOptions {
  readonly expires?: string
  readonly policy?: readonly string[]
}

/** A repeated change could undo a later one, such as a revocation, so each runs exactly once. */
export function runChange(
  surroundings: Surroundings,
  flags: CommonOptions,
  body: (run: Run) => Promise<void>,
): Promise<void> {
  return runWithStore(surroundings, flags, body, { sessions: true })
}

/** For an option that may be given several times. */
export function collect(value: string, earlier: readonly string[] = []): string[] {
  return [...earlier, value]
}

/** A time from now, such as `90d`, or a date. Throws USAGE. */
export function parseExpiry(text: string, nowMs: number): number {
  const [, day, time = '00:00', zone = 'Z'] =
    /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$/.exec(text) ?? []
  // Date.parse reads 30 February as a day in March.
  const isDate = day !== undefined && new Date(day).getUTCDate() === Number(day.slice(8))
  const expiresMs = isDate ? Date.parse(`${day}T${time}${zone}`) : nowMs + (parseDuration(text) ?? Number.NaN)
  if (Number.isNaN(expiresMs)) {
    throw new StoreError('USAGE', `--expires ${quote(text)} is not a time: write for example 90d, 12h or 2030-01-31`)
  }
  if (expiresMs <= nowMs) throw new StoreError('USAGE', `--expires ${quote(text)} is not in the future`)
  return Math.round(expiresMs)
}

function withExpiry(command: Command): Command {
  return command.option(
    '--expires <time>',
    'when the key stops working, for example 90d or 2030-01-31 (default: never)',
  )
}

function expiryOf({ expires }: KeyFlags): number | undefined {
  return expires === undefined ? undefined : parseExpiry(expires, Date.now())
}

function showNewKey({ name, accessKeyId, secretAccessKey }: NewKey, expiresMs: number | undefined): string {
  const rows = [
    ['user', name],
    ['access key', accessKeyId],
    ['secret key', secretAccessKey],
    ['expires', expiresMs === undefined ? 'never' : `${showTime(expiresMs)} UTC`],
  ]
  const use = 'Clients read the key from HOLDFAST_ACCESS_KEY and HOLDFAST_SECRET_KEY.'
  return `${table([], rows)}\n\nSave the secret now: it cannot be shown again. ${use}`
}

function showUsers(users: readonly UserEntry[]): string {
  if (users.length === 0) return 'no users: "holdfast user add NAME" adds one'
  const rows = users.map(({ name, keys, policies, grants }) => [
    name,
    String(keys.length),
    policies.join(', ') || '-',
    grants.map((grant) => `${grant.level} ${formatPlace(grant)}`).join(', ') || '-',
  ])
  return table(['USER', 'KEYS', 'POLICIES', 'GRANTS'], rows, ['KEYS'])
}

function showKeys(keys: readonly KeyEntry[]): string {
  if (keys.length === 0) return 'no keys: "holdfast key add USER" adds one'
  const rows = keys.map(({ accessKeyId, user, createdMs, expiresMs, canSign }) => [
    accessKeyId,
    user,
    showTime(createdMs),
    expiresMs === null ? 'never' : `${showTime(expiresMs)}${expiresMs <= Date.now() ? ' (expired)' : ''}`,
    canSign ? 'yes' : 'no',
  ])
  return table(['ACCESS KEY', 'USER', 'CREATED (UTC)', 'EXPIRES (UTC)', 'CAN SIGN'], rows)
}

function showIdentity({ kind, name, mode, actions }: CallerIdentity): string {
  return table(
    [],
    [
      ['caller', kind === 'anonymous' ? kind : `${kind} ${name}`],
      ['security mode', mode === 'off' ? 'off (every caller may do everything)' : mode],
      ['cluster actions', actions.join(', ') || 'none'],
    ],
  )
}

function addUser(program: Command, surroundings: Surroundings): void {
  const user = program.command('user').description('add, list and remove users')
  withExpiry(withCommon(user.command('add <name>')))
    .description('add a user with one access key, and print its secret')
    .option('--policy <name>', 'attach this policy, for example readwrite; may be repeated', collect)
    .addHelpText(
      'after',
      examples('holdfast user add alice --policy readwrite', 'holdfast user add app --json > app.json'),
    )
    .action((name: string, flags: KeyFlags) =>
      runChange(surroundings, flags, async (run) => {
        const expiresMs = expiryOf(flags)
        const key = await run.store.access.users.add(name, { ...run.limits, policies: flags.policy, expiresMs })
        const next = `\n${name} has no rights yet: run "holdfast grant ${name} read|write|full BUCKET".`
        run.result(key, showNewKey(key, expiresMs) + (flags.policy === undefined ? next : ''))
      }),
    )
  withCommon(user.command('ls'))
    .description('list users with their policies and grants')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const users = await run.store.access.users.list(run.limits)
        run.result(users, showUsers(users))
      }),
    )
  withCommon(user.command('rm <name>'))
    .description('remove a user and revoke its keys; its objects stay')
    .action((name: string, flags: CommonOptions) =>
      runChange(surroundings, flags, async (run) => {
        await run.store.access.users.remove(name, run.limits)
        run.result({ name, removed: true }, `removed user ${name} and its keys`)
      }),
    )
}

function addKey(program: Command, surroundings: Surroundings): void {
  const key = program.command('key').description('add, list and revoke access keys')
  withExpiry(withCommon(key.command('add <user>')))
    .description('give a user another access key, and print its secret')
    .addHelpText('after', examples('holdfast key add alice --expires 90d'))
    .action((user: string, flags: KeyFlags) =>
      runChange(surroundings, flags, async (run) => {
        const expiresMs = expiryOf(flags)
        const added = await run.store.access.keys.add(user, { ...run.limits, expiresMs })
        run.result(added, showNewKey(added, expiresMs))
      }),
    )
  withCommon(key.command('ls [user]'))
    .description('list the keys of one user or of all, without their secrets')
    .action((user: string | undefined, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const keys = await run.store.access.keys.list(user, run.limits)
        run.result(keys, showKeys(keys))
      }),
    )
  withCommon(key.command('revoke <id>'))
    .description('revoke an access key; it stops working everywhere within 5 s')
    .action((accessKeyId: string, flags: CommonOptions) =>
      runChange(surroundings, flags, async (run) => {
        await run.store.access.keys.revoke(accessKeyId, run.limits)
        run.result({ accessKeyId, revoked: true }, `revoked key ${accessKeyId}`)
      }),
    )
}

async function grant(run: Run, user: string, level: string, place: string): Promise<void> {
  checkGrantLevel(level)
  const { bucket, key: prefix } = parseTarget(place, checkBucketOrVolumes)
  await run.store.access.grant(user, level, place, run.limits)
  if (level !== 'none' && /[*?]/.test(prefix)) {
    warn(run.surroundings, `prefix ${quote(prefix)} is literal text, not a pattern: wildcards need a policy`)
  }
  const where = prefix === '' ? `bucket ${bucket}` : `names in ${bucket} that start with "${showName(prefix)}"`
  const text = level === 'none' ? `removed the grant of ${user} on ${where}` : `${user} has ${level} access to ${where}`
  run.result({ user, level, bucket, prefix }, text)
}

export function addUserCommands(program: Command, surroundings: Surroundings): void {
  addUser(program, surroundings)
  addKey(program, surroundings)
  withCommon(program.command('grant'))
    .description('give a user rights on a bucket or a prefix')
    .argument('<user>', 'name of the user')
    .argument('<level>', 'read (list, get), write (also put, delete), full (also the bucket itself) or none')
    .argument('<bucket[/prefix]>', 'the prefix is literal text; end it with "/" to mean a directory')
    .addHelpText(
      'after',
      examples(
        'holdfast grant alice write photos',
        'holdfast grant bob read photos/public/',
        'holdfast grant bob none photos/public/',
        'holdfast grant hypervisor write .volumes/vm1/',
      ),
    )
    .action((user: string, level: string, place: string, flags: CommonOptions) =>
      runChange(surroundings, flags, (run) => grant(run, user, level, place)),
    )
  withCommon(program.command('whoami'))
    .description('show who the cluster takes you for')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const identity = await run.store.access.whoAmI(run.limits)
        run.result(identity, showIdentity(identity))
      }),
    )
}
