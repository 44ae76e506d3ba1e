/** `key` and `assume-role`. A secret is printed once, by the command that creates it. */

import type { Command } from 'commander'
import { accessKeyVariable, secretKeyVariable, sessionTokenVariable } from '../../config/client-security.ts'
import { sessionLimits } from '../../model/access/identity.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { KeyEntry } from '../../sdk/api/access-types.ts'
import {
  type CommonOptions,
  parseTime,
  type Run,
  runWithStore,
  type Surroundings,
  warn,
  withCommon,
} from '../context.ts'
import { examples, showTime, table } from '../format.ts'
import { readDocument } from './policies.ts'
import { type KeyFlags, keyOptionsOf, showNewKey, withKeyOptions } from './users.ts'

interface AddFlags extends KeyFlags {
  readonly label?: string
  readonly policy?: string
}

interface SessionFlags extends CommonOptions {
  readonly duration: string
  readonly policy?: string
  readonly sessionName?: string
}

const policyOption = ['--policy <file>', 'JSON policy that must allow each request too; "-" reads stdin'] as const

async function warnAbout(run: Run, policy: string | undefined): Promise<void> {
  if (policy === undefined) return
  for (const line of await run.store.access.policies.validate(policy)) warn(run.surroundings, line)
}

function notesOf({ disabled, policy, parent, role }: KeyEntry): string {
  const notes = [disabled && 'disabled', policy && 'scoped', parent && `child of ${parent}`, role && `role ${role}`]
  return notes.filter(Boolean).join(', ')
}

function showKeys(keys: readonly KeyEntry[]): string {
  if (keys.length === 0) return 'no keys: "holdfast key add USER" adds one'
  const hasDetails = keys.some((key) => key.label !== undefined || notesOf(key) !== '')
  const rows = keys.map((key) => [
    key.accessKeyId,
    key.user,
    showTime(key.createdMs),
    key.expiresMs === null ? 'never' : `${showTime(key.expiresMs)}${key.expiresMs <= Date.now() ? ' (expired)' : ''}`,
    key.canSign ? 'yes' : 'no',
    ...(hasDetails ? [key.label ?? '-', notesOf(key) || '-'] : []),
  ])
  const titles = ['ACCESS KEY', 'USER', 'CREATED (UTC)', 'EXPIRES (UTC)', 'CAN SIGN']
  return table(hasDetails ? [...titles, 'LABEL', 'NOTES'] : titles, rows)
}

async function add(surroundings: Surroundings, user: string | undefined, flags: AddFlags): Promise<void> {
  if (flags.import !== undefined && (user === undefined || flags.policy === '-')) {
    throw new StoreError('USAGE', '--import needs the name of the user, and stdin for the secret alone')
  }
  const policy = flags.policy === undefined ? undefined : await readDocument(flags.policy, surroundings)
  const key = await keyOptionsOf(flags, surroundings)
  await runWithStore(surroundings, flags, async (run) => {
    const { keys } = run.store.access
    const options = { ...run.limits, ...key, label: flags.label, policy }
    await warnAbout(run, policy)
    showNewKey(run, await (user === undefined ? keys.addOwn(options) : keys.add(user, options)), key)
  })
}

/** Only for the message, so a caller who may not list keys can still revoke one. */
async function childrenOf(run: Run, id: string): Promise<string[]> {
  try {
    return (await run.store.access.keys.children(id, run.limits)).map((key) => key.accessKeyId)
  } catch (error) {
    if (isStoreError(error) && ['PERMISSION_DENIED', 'INCOMPATIBLE_VERSION'].includes(error.code)) return []
    throw error
  }
}

function addChange(key: Command, surroundings: Surroundings, verb: 'revoke' | 'disable' | 'enable'): Command {
  return withCommon(key.command(`${verb} <id>`)).action(
    (accessKeyId: string, flags: CommonOptions & { readonly keepChildren?: boolean }) =>
      runWithStore(surroundings, flags, async (run) => {
        const options = { ...run.limits, keepChildren: flags.keepChildren }
        const children = verb === 'enable' || flags.keepChildren ? [] : await childrenOf(run, accessKeyId)
        await run.store.access.keys[verb](accessKeyId, options)
        const result = { accessKeyId, ...(verb === 'revoke' ? { revoked: true } : { disabled: verb === 'disable' }) }
        const text = `${verb}d key ${accessKeyId}`
        if (children.length === 0) run.result(result, text)
        else run.result({ ...result, children }, `${text} and the keys that were made with it: ${children.join(', ')}`)
      }),
  )
}

async function assumeRole(surroundings: Surroundings, flags: SessionFlags): Promise<void> {
  const durationSeconds = Math.ceil(parseTime(flags.duration, '--duration', sessionLimits.secondsMax * 1000) / 1000)
  const policy = flags.policy === undefined ? undefined : await readDocument(flags.policy, surroundings)
  await runWithStore(surroundings, flags, async (run) => {
    await warnAbout(run, policy)
    const key = await run.store.access.assumeRole({
      ...run.limits,
      durationSeconds,
      policy,
      sessionName: flags.sessionName,
    })
    const lines = [
      `export ${accessKeyVariable}=${key.accessKeyId}`,
      `export ${secretKeyVariable}=${key.secretAccessKey}`,
      `export ${sessionTokenVariable}=${key.sessionToken}`,
      `# expires ${showTime(key.expiresMs)} UTC`,
    ]
    run.result(key, lines.join('\n'))
  })
}

export function addKeyCommands(program: Command, surroundings: Surroundings): void {
  const key = program.command('key').description('add, list, disable and revoke access keys')
  withKeyOptions(withCommon(key.command('add [user]')))
    .description('give yourself or a user another access key, and print its secret')
    .option('--label <text>', 'what the key is for')
    .option(...policyOption)
    .addHelpText(
      'after',
      examples('holdfast key add alice --expires 90d', 'holdfast key add --label backup --policy backup.json'),
    )
    .action((user: string | undefined, flags: AddFlags) => add(surroundings, user, flags))
  withCommon(key.command('ls [user]'))
    .description('list the keys of one user, or all that you may see, without their secrets')
    .action((user: string | undefined, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const keys = await run.store.access.keys.list(user, run.limits)
        run.result(keys, showKeys(keys))
      }),
    )
  addChange(key, surroundings, 'revoke')
    .description('revoke an access key and the keys that its user made with it, within 5 s')
    .option('--keep-children', 'keep the keys that were made with it; not for a stolen key')
  addChange(key, surroundings, 'disable').description('stop an access key and the keys that its user made with it')
  addChange(key, surroundings, 'enable').description('let one disabled access key work again')
  withCommon(program.command('assume-role'))
    .description('print a temporary key with at most your rights')
    .option('--duration <time>', 'how long it works, from 15m to 12h', '1h')
    .option(...policyOption)
    .option('--session-name <name>', 'name of the session in the audit log')
    .addHelpText('after', examples('holdfast assume-role --duration 15m --policy read.json'))
    .action((flags: SessionFlags) => assumeRole(surroundings, flags))
}
