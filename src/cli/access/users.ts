/** `user`, `grant` and `whoami`. A secret is printed once, by the command that creates it. */

import { basename } from 'node:path'
import type { Command } from 'commander'
import { shellWord } from '../../base/shell-word.ts'
import { parseDuration } from '../../config/units.ts'
import {
  checkAccessKeyId,
  checkGrantLevel,
  checkSecret,
  enteredSecret,
  formatPlace,
  secretLengthMin,
} from '../../model/access/rules.ts'
import { hostOf, isLoopbackHost } from '../../model/address.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { checkBucketName, checkBucketOrVolumes, quote, volumesBucket } from '../../model/names.ts'
import type { AddedKey, CallerIdentity, KeyOptions, UserEntry } from '../../sdk/api/access-types.ts'
import {
  type CommonOptions,
  parseTarget,
  type Run,
  runWithStore,
  type Surroundings,
  warn,
  withCommon,
} from '../context.ts'
import { adviseOnVirtualHost } from '../endpoint/virtual-host.ts'
import { examples, showName, showTime, table } from '../format.ts'
import { secretOfKey } from '../shell/profile-security.ts'
import { type ClientFolder, createClientFolder } from './client-folder.ts'

const undoMs = 5000

export interface KeyFlags extends CommonOptions {
  readonly expires?: string
  readonly import?: string
  readonly allowShortSecret?: boolean
}

interface UserFlags extends KeyFlags {
  readonly policy?: readonly string[]
  readonly group?: readonly string[]
  readonly bucket?: readonly string[]
  readonly volumes?: boolean
  readonly save?: string
  readonly key: boolean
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

export function withKeyOptions(command: Command): Command {
  return command
    .option('--expires <time>', 'when the key stops working, for example 90d or 2030-01-31 (default: never)')
    .option('--import <id>', 'register this existing access key; its secret comes from stdin or a prompt')
    .option('--allow-short-secret', 'with --import: accept a secret of 8 characters instead of 16')
}

/** Call it before the command's timeout starts, because it may wait for a person. */
export async function keyOptionsOf(flags: KeyFlags, surroundings: Surroundings): Promise<KeyOptions> {
  const { expires, import: accessKeyId, allowShortSecret } = flags
  const expiresMs = expires === undefined ? undefined : parseExpiry(expires, Date.now())
  if (accessKeyId === undefined) return { expiresMs }
  checkAccessKeyId(accessKeyId)
  const secretAccessKey = enteredSecret(await secretOfKey(surroundings))
  checkSecret(secretAccessKey, true)
  if (secretAccessKey.length < secretLengthMin && allowShortSecret !== true) {
    const why = `a secret of fewer than ${secretLengthMin} characters can be guessed`
    throw new StoreError('INVALID_ARGUMENT', `${why}: give --allow-short-secret to import it anyway`)
  }
  return { expiresMs, credentials: { accessKeyId, secretAccessKey }, allowShortSecret }
}

export function showNewKey(run: Run, key: AddedKey, options: KeyOptions, advice = ''): void {
  const { name, accessKeyId, secretAccessKey, expiresMs = options.expiresMs } = key
  if (options.credentials !== undefined) {
    return run.result({ name, accessKeyId, imported: true }, `imported key ${accessKeyId} for user ${name}${advice}`)
  }
  const rows = [
    ['user', name],
    ['access key', accessKeyId],
    ['secret key', secretAccessKey],
    ['expires', expiresMs === undefined ? 'never' : `${showTime(expiresMs)} UTC`],
  ]
  const use = 'Clients read the key from HOLDFAST_ACCESS_KEY and HOLDFAST_SECRET_KEY.'
  run.result(key, `${table([], rows)}\n\nSave the secret now: it cannot be shown again. ${use}${advice}`)
}

export function showRights({ policies, grants }: Pick<UserEntry, 'policies' | 'grants'>): [string, string] {
  return [policies.join(', ') || '-', grants.map((grant) => `${grant.level} ${formatPlace(grant)}`).join(', ') || '-']
}

function showUsers(users: readonly UserEntry[]): string {
  if (users.length === 0) return 'no users: "holdfast user add NAME" adds one'
  const hasGroups = users.some(({ groups }) => groups !== undefined)
  const rows = users.map((user) => [
    [user.name, user.identity && `<${showName(user.identity.displayName)}>`, user.disabled && '(disabled)']
      .filter(Boolean)
      .join(' '),
    String(user.keys.length),
    ...showRights(user),
    ...(hasGroups ? [user.groups?.join(', ') ?? '-'] : []),
  ])
  return table(['USER', 'KEYS', 'POLICIES', 'GRANTS', ...(hasGroups ? ['GROUPS'] : [])], rows, ['KEYS'])
}

function showIdentity({ kind, name, mode, actions, groups, limits }: CallerIdentity): string {
  const rows = {
    caller: kind === 'anonymous' ? kind : `${kind} ${name}`,
    groups: groups?.join(', '),
    role: limits?.role,
    session: limits?.isTemporary && (limits.sessionName ?? 'unnamed'),
    'key expires': limits?.expiresMs && `${showTime(limits.expiresMs)} UTC`,
    'key policy': limits?.policy,
    'security mode': mode === 'off' ? 'off (every caller may do everything)' : mode,
    'cluster actions': actions.join(', ') || 'none',
  }
  return table(
    [],
    Object.entries(rows).flatMap(([title, text]) => (text ? [[title, text]] : [])),
  )
}

/** Resolves to false if it exists. */
async function ensureBucket(run: Run, bucket: string): Promise<boolean> {
  const exists = await run.store.buckets.get(bucket, run.limits).then(Boolean, (error: unknown) => {
    if (isStoreError(error) && error.code === 'NOT_FOUND') return false
    throw error
  })
  if (!exists) await run.store.buckets.create(bucket, run.limits)
  return !exists
}

/** Resolves to the lines that describe the rights of the new user. */
async function giveBuckets(
  run: Run,
  name: string,
  { bucket: buckets = [], policy, group, volumes }: UserFlags,
): Promise<string> {
  if (buckets.length === 0 && (policy ?? group ?? volumes) === undefined)
    return `\n${name} has no rights yet: run "holdfast grant ${name} write BUCKET". The other levels are read, lock and full.`
  let lines = ''
  for (const bucket of buckets) {
    await run.store.access.grant(name, 'write', bucket, run.limits)
    lines += `\n${name} has write access to the ${(await ensureBucket(run, bucket)) ? 'new' : 'existing'} bucket ${bucket}.`
  }
  if (!volumes) return lines
  await run.store.access.grant(name, 'write', volumesBucket, run.limits)
  return `${lines}\n${name} has write access to all volumes.`
}

function showVolumeFolder(run: Run, key: AddedKey, directory: string, meta: readonly string[], rights: string): void {
  const { name, accessKeyId } = key
  if (meta.every((address) => isLoopbackHost(hostOf(address))))
    warn(run.surroundings, `only this machine reaches ${meta.join(', ')}, so no other can attach a volume`)
  const use = `Copy that directory to the machine that uses the volumes, and run there:\n  sudo holdfast volume attach VOLUME --key ${shellWord(basename(directory))}`
  run.result(
    { name, accessKeyId, directory, meta },
    `added user ${name}${rights}\nIts key is in ${showName(directory)}.\n${use}`,
  )
}

async function addWithRights(
  run: Run,
  name: string,
  flags: UserFlags,
  key: KeyOptions,
  folder?: ClientFolder,
): Promise<void> {
  const { users } = run.store.access
  const options = { ...run.limits, ...key, policies: flags.policy, groups: flags.group }
  const added = flags.key ? await users.add(name, options) : undefined
  if (added === undefined) await users.addWithoutKey(name, options)
  let rights: string
  try {
    rights = await giveBuckets(run, name, flags)
    if (added !== undefined) folder?.write(name, added)
  } catch (error) {
    // Its secret was never shown. Without the user, the same command works again.
    await users
      .remove(name, { timeoutMs: undoMs })
      .catch(() =>
        warn(run.surroundings, `user ${name} may remain: run "holdfast user rm ${name}" before you try again`),
      )
    throw error
  }
  if (added === undefined) return run.result({ name }, `added user ${name} without a key${rights}`)
  if (folder === undefined) return showNewKey(run, added, key, rights)
  if (folder.meta !== undefined) return showVolumeFolder(run, added, flags.save ?? '', folder.meta, rights)
  if (folder.endpoint.includes('//127.0.0.1:')) {
    const advice = 'run "holdfast address set --url URL" with the URL that they use, and put it into the file env'
    warn(run.surroundings, `only this machine reaches ${folder.endpoint}. For other clients, ${advice}`)
  }
  await adviseOnVirtualHost(run, new URL(folder.endpoint).hostname)
  const { save: directory = '' } = flags
  const use = `Copy that directory to the client, and run there in bash or zsh:\n  . ${shellWord(`${basename(directory)}/env`)}\nFor a service or a container, see "holdfast help clients/services-and-containers".`
  run.result(
    { name, accessKeyId: added.accessKeyId, directory, endpoint: folder.endpoint },
    `added user ${name}${rights}\nIts key for ${folder.endpoint} is in ${showName(directory)}.\n${use}`,
  )
}

async function createUser(surroundings: Surroundings, name: string, flags: UserFlags): Promise<void> {
  if (!flags.key && (flags.import ?? flags.expires ?? flags.save) !== undefined) {
    throw new StoreError('USAGE', '--save, --import and --expires describe a key: leave out --no-key')
  }
  for (const bucket of flags.bucket ?? []) checkBucketName(bucket)
  const key = await keyOptionsOf(flags, surroundings)
  const folder = flags.save === undefined ? undefined : await createClientFolder(flags.save, flags, surroundings)
  try {
    await runWithStore(surroundings, flags, (run) => addWithRights(run, name, flags, key, folder))
  } finally {
    folder?.close()
  }
}

function addUser(program: Command, surroundings: Surroundings): void {
  const user = program.command('user').description('add, list, disable and remove users')
  withKeyOptions(withCommon(user.command('add <name>')))
    .description('add a user with one access key, and print its secret')
    .option('--bucket <name>', 'grant write access to this bucket, and create it if needed; may be repeated', collect)
    .option('--volumes', 'grant write access to all volumes; with --save, the directory is for "volume attach --key"')
    .option('--save <dir>', 'write the key, the endpoint and the CA into this new directory, for an S3 client')
    .option('--policy <name>', 'attach this policy, for example readwrite; may be repeated', collect)
    .option('--group <name>', 'add the user to this group; may be repeated', collect)
    .option('--no-key', 'create no access key')
    .addHelpText(
      'after',
      examples(
        'holdfast user add app --bucket photos --save app',
        'holdfast user add hv1 --volumes --save hv1',
        'holdfast user add alice --policy readwrite',
        'holdfast user add app --json > app.json',
      ),
    )
    .action((name: string, flags: UserFlags) => createUser(surroundings, name, flags))
  for (const verb of ['disable', 'enable'] as const) {
    const disabled = verb === 'disable'
    withCommon(user.command(`${verb} <name>`))
      .description(
        disabled ? 'stop all keys of a user within 5 s, and keep its rights' : 'let a disabled user work again',
      )
      .action((name: string, flags: CommonOptions) =>
        runWithStore(surroundings, flags, async (run) => {
          await run.store.access.users[verb](name, run.limits)
          run.result({ name, disabled }, `${verb}d user ${name}`)
        }),
      )
  }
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
      runWithStore(surroundings, flags, async (run) => {
        await run.store.access.users.remove(name, run.limits)
        run.result({ name, removed: true }, `removed user ${name} and its keys`)
      }),
    )
}

export async function grant(
  run: Run,
  kind: 'user' | 'group',
  name: string,
  level: string,
  place: string,
): Promise<void> {
  checkGrantLevel(level)
  const { bucket, key: prefix } = parseTarget(place, checkBucketOrVolumes)
  if (kind === 'user') await run.store.access.grant(name, level, place, run.limits)
  else await run.store.access.groups.change(name, { grants: [{ level, place }] }, run.limits)
  if (level !== 'none' && /[*?]/.test(prefix)) {
    warn(run.surroundings, `prefix ${quote(prefix)} is literal text, not a pattern: wildcards need a policy`)
  }
  const where = prefix === '' ? `bucket ${bucket}` : `names in ${bucket} that start with "${showName(prefix)}"`
  const who = kind === 'user' ? name : `group ${name}`
  const text = level === 'none' ? `removed the grant of ${who} on ${where}` : `${who} has ${level} access to ${where}`
  run.result({ [kind]: name, level, bucket, prefix }, text)
}

export function addUserCommands(program: Command, surroundings: Surroundings): void {
  addUser(program, surroundings)
  withCommon(program.command('grant'))
    .description('give a user rights on a bucket or a prefix')
    .argument('<user>', 'name of the user')
    .argument(
      '<level>',
      'read (list, get), write (also put, delete), lock (also set locks, delete unlocked versions), full (also end locks, change the bucket) or none',
    )
    .argument('<bucket[/prefix]>', 'the prefix is literal text; end it with "/" to mean a directory')
    .addHelpText(
      'after',
      examples(
        'holdfast grant alice write photos',
        'holdfast grant kopia lock backups',
        'holdfast grant bob read photos/public/',
        'holdfast grant bob none photos/public/',
        'holdfast grant hypervisor write .volumes/vm1/',
      ),
    )
    .action((user: string, level: string, place: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, (run) => grant(run, 'user', user, level, place)),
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
