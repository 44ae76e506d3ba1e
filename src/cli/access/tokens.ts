/** `token create | ls | revoke`: the tokens with which machines join. */

import type { Command } from 'commander'
import { quoted } from '../../drills/schedule.ts'
import { defaultPorts, hostOf } from '../../model/address.ts'
import {
  enrollmentLimits,
  type MachineRole,
  machineRoles,
  witnessMachineVersion,
} from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { CreateTokenOptions } from '../../sdk/enrollment/types.ts'
import {
  type CommonOptions,
  type JoinSteps,
  parseTime,
  type Run,
  runWithStore,
  type Surroundings,
  withCommon,
} from '../context.ts'
import { examples, showTime, table } from '../format.ts'

interface CreateFlags extends CommonOptions {
  readonly role: string
  readonly ttl: string
  readonly uses?: string
}

export function tokenOptionsOf(flags: CreateFlags): CreateTokenOptions {
  const role = machineRoles.find((one) => one === flags.role)
  if (role === undefined) throw new StoreError('USAGE', `--role ${quote(flags.role)} is not server, storage or witness`)
  if (flags.uses !== undefined && !/^[1-9]\d{0,8}$/.test(flags.uses)) {
    throw new StoreError('USAGE', `--uses ${quote(flags.uses)} is not a number of machines: give 1 or more`)
  }
  const ttlMs = Math.ceil(parseTime(flags.ttl, '--ttl', enrollmentLimits.tokenMsMax))
  return { role, ttlMs, uses: flags.uses === undefined ? undefined : Number(flags.uses) }
}

/** The command for a new machine, with the leader's address. A caller who may not read the status gets a placeholder. */
function commandOf(status: ClusterStatus | undefined, steps?: JoinSteps, role?: MachineRole): string {
  const address = steps?.address ?? status?.meta.find(({ role }) => role === 'leader')?.address ?? 'HOST'
  const host = address.replace(new RegExp(`:${defaultPorts.meta}$`), '')
  const ofDisks = role === 'witness' ? [] : ['--disk DIR', ...(steps?.flags ?? [])]
  const flags = ['--token-file FILE --data DIR', ...ofDisks].join(' ')
  return `holdfast server --join ${quoted([host])} ${flags}`
}

/** For the console, which does not know how the server was started. */
export async function joinAdvice(store: Store, limits: CallLimits): Promise<{ command: string; isClosed?: true }> {
  const status = await store.admin.status(limits).catch(() => undefined)
  // That is where --single keeps its nodes.
  const isClosed = status?.meta.every(({ address }) => hostOf(address) === '127.0.0.1') === true
  return { command: commandOf(status), ...(isClosed && { isClosed }) }
}

const powers: Readonly<Record<MachineRole, string>> = {
  server: 'A server token gives full control of the cluster: keep it secret.',
  storage: 'A storage token admits machines that store and can read chunks: keep it secret.',
  witness: 'A witness token admits machines that vote beside two servers, and get no data: keep it secret.',
}

/** A leader of an older release would only say that it does not know the role. */
async function checkWitnessVersion({ store, limits }: Run): Promise<void> {
  const version = (await store.admin.status(limits).catch(() => undefined))?.clusterVersion || witnessMachineVersion
  if (version >= witnessMachineVersion) return
  const problem = `a witness needs cluster version ${witnessMachineVersion}, and this cluster runs ${version}`
  throw new StoreError(
    'INCOMPATIBLE_VERSION',
    `${problem}: install this release on all machines, then run "holdfast upgrade"`,
  )
}

async function create(run: Run, flags: CommonOptions, options: CreateTokenOptions): Promise<void> {
  if (options.role === 'witness') await checkWitnessVersion(run)
  const created = await run.store.admin.tokens.create({ ...options, ...run.limits })
  run.result({ ...created, role: options.role }, created.token)
  // The token exists, so no failure here may fail the command.
  const status = await run.store.admin.status(run.limits).catch(() => undefined)
  const steps = status && (await run.surroundings.joinSteps?.(flags, status.clusterId).catch(() => undefined))
  const remarks = [
    `Token ${created.id} is valid until ${showTime(created.expiresMs)} UTC.`,
    powers[options.role ?? 'server'],
    ...(steps?.lines ?? []),
    'Copy the token into a file on the new machine, and run there:',
    `  ${commandOf(status, steps, options.role)}`,
    'With sudo and --systemd, leave out --token-file and --data, and paste the token.',
  ]
  run.surroundings.stderr.write(`${remarks.join('\n')}\n`)
}

async function list(run: Run): Promise<void> {
  const tokens = await run.store.admin.tokens.list(run.limits)
  const rows = tokens.map(({ id, role, state, uses, usesMax, expiresMs, createdBy = '' }) => [
    id,
    role,
    state,
    usesMax === null ? String(uses) : `${uses} of ${usesMax}`,
    showTime(expiresMs),
    createdBy,
  ])
  run.result(
    { tokens },
    rows.length === 0 ? 'no tokens' : table(['ID', 'ROLE', 'STATE', 'USES', 'EXPIRES (UTC)', 'CREATED BY'], rows),
  )
}

export function addTokenCommands(program: Command, surroundings: Surroundings): void {
  const token = program.command('token').description('create, list and revoke the tokens with which machines join')
  withCommon(token.command('create'))
    .description('print a new join token, alone on stdout')
    .option('--role <role>', 'server, which gives full control, storage, or witness, which only votes', 'server')
    .option('--ttl <time>', 'how long the token is valid', '24h')
    .option('--uses <n>', 'how many machines it admits (default: no limit)')
    .addHelpText(
      'after',
      examples(
        'holdfast token create > token',
        'holdfast token create --role storage --uses 1',
        'holdfast token create --role witness',
      ),
    )
    .action((flags: CreateFlags) => {
      const options = tokenOptionsOf(flags)
      return runWithStore(surroundings, flags, (run) => create(run, flags, options))
    })
  withCommon(token.command('ls'))
    .description('list the tokens, without their secrets')
    .action((flags: CommonOptions) => runWithStore(surroundings, flags, list))
  withCommon(token.command('revoke <id>'))
    .description('end a token; machines that have joined with it stay')
    .action((id: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        await run.store.admin.tokens.revoke(id, run.limits)
        run.result({ id, revoked: true }, `revoked token ${id}`)
      }),
    )
}
