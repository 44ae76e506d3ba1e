/**
 * `meta ls|add|remove|transfer`: Raft membership. A change that leaves no failure tolerance needs --yes.
 * src/main adds the subcommands that need more than the SDK: running a node and recovering its data.
 */

import type { Command } from 'commander'
import { defaultPorts, withDefaultPort } from '../../model/address.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { majority } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import type { StatusMeta } from '../../sdk/api/admin-types.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, plural, table } from '../format.ts'
import { canAppend } from '../../model/members/log-faults.ts'

export function showMeta(nodes: readonly StatusMeta[]): string {
  const rows = nodes.map((node) => [
    node.id,
    node.role,
    node.reachable ? 'yes' : 'NO',
    node.address,
    String(node.term),
    String(node.applied),
    node.versionMax === 0 ? '?' : String(node.versionMax),
    node.machine ?? '',
    node.zone ?? '',
    node.logFault ? `cannot write: ${node.logFault}` : node.lowSpace ? 'low space' : '',
  ])
  const header = ['META', 'ROLE', 'REACHABLE', 'ADDRESS', 'TERM', 'APPLIED', 'SUPPORTS', 'MACHINE', 'ZONE', 'NOTES']
  return table(header, rows, ['TERM', 'APPLIED', 'SUPPORTS'])
}

/** Splits `m4=10.0.0.4:7400`. The SDK validates both parts. Throws USAGE. */
function parseMember(text: string): { id: string; address: string } {
  const at = text.indexOf('=')
  if (at < 1) throw new StoreError('USAGE', `${quote(text)} is not ID=HOST:PORT: write for example m4=10.0.0.4:7400`)
  return { id: text.slice(0, at), address: withDefaultPort(text.slice(at + 1), defaultPorts.meta) }
}

function catchingUp(id: string, members: readonly StatusMeta[]): string {
  const has = members.find((member) => member.id === id)?.applied ?? 0
  const wanted = Math.max(0, ...members.map((member) => member.applied))
  return `${id} is a learner and is catching up: entry ${has} of ${wanted}`
}

async function addMember(run: Run, text: string): Promise<void> {
  const { id, address } = parseMember(text)
  const known = (await run.store.admin.meta.ls(run.limits)).find((member) => member.id === id)
  const done = known === undefined || known.role === 'learner' ? 'added' : 'nothing to do, already a member:'
  let waiting = ''
  for (;;) {
    let added
    try {
      added = await run.store.admin.meta.add(id, address, run.limits)
    } catch (error) {
      // A request that was in flight may or may not have taken effect.
      const mayBeLearner = isStoreError(error) && error.outcome === 'unknown'
      if (!run.limits.signal.aborted || (waiting === '' && !mayBeLearner)) throw error
      const state = waiting || `no answer in time, ${id} may be a learner already`
      throw new StoreError('TIMEOUT', `${state}: the change continues in the background, check "holdfast meta ls"`, {
        cause: error,
      })
    }
    if (!added.catchingUp) {
      const { members } = added
      const role = members.find((member) => member.id === id)?.role ?? 'member'
      return run.result({ id, address, role, members }, `${done} ${id} (${role})\n\n${showMeta(members)}`)
    }
    if (added.members.some((member) => member.id === id && !member.reachable)) {
      const advice = `see its log, and repeat this command or run "holdfast meta remove ${id}"`
      throw new StoreError('TIMEOUT', `${id} is a learner, but the leader hears nothing from it: ${advice}`)
    }
    waiting = catchingUp(id, added.members)
    run.surroundings.stderr.write(`${waiting}\n`)
  }
}

/** The membership that would remain after a removal. */
export interface RemovePlan {
  readonly member: StatusMeta
  readonly voters: readonly string[]
  /** Remaining voters that are unreachable now. */
  readonly silent: readonly string[]
  /** Quorum size after the removal. */
  readonly needed: number
  /** Number of reachable voters that could then fail. Negative if no majority would remain. */
  readonly spare: number
}

export function planRemove(members: readonly StatusMeta[], id: string): RemovePlan {
  const member = members.find((one) => one.id === id)
  if (member === undefined) {
    const ids = members.map((one) => one.id).join(', ')
    throw new StoreError('NOT_FOUND', `${quote(id)} is not a meta node of this cluster: it has ${ids}`)
  }
  const voters = members.filter((one) => one.id !== id && one.role !== 'learner')
  const silent = voters.filter((one) => !canAppend(one))
  const needed = majority(voters.length)
  return {
    member,
    voters: voters.map((one) => one.id),
    silent: silent.map((one) => one.id),
    needed,
    spare: voters.length - silent.length - needed,
  }
}

function showPlan({ member, voters, silent, needed, spare }: RemovePlan): string {
  const left = `${voters.join(', ')} ${voters.length === 1 ? 'remains' : 'remain'}`
  const now = silent.length > 0 ? `, ${silent.join(', ')} ${silent.length === 1 ? 'is' : 'are'} unreachable` : ''
  const may =
    spare > 0 ? `${plural(spare, 'node')} may fail` : spare === 0 ? 'none may fail' : 'the quorum would be lost'
  return `remove ${member.id} (${member.role}, ${member.address}): ${left}, ${needed} must be up${now}: ${may}`
}

async function removeMember(run: Run, id: string, yes: boolean): Promise<void> {
  const plan = planRemove(await run.store.admin.meta.ls(run.limits), id)
  const text = showPlan(plan)
  if (plan.member.role !== 'learner' && plan.spare < 1 && !yes) {
    throw new StoreError('CONDITION_FAILED', `not done: ${text}: add a node first, or give --yes`)
  }
  const members = await run.store.admin.meta.remove(id, { ...run.limits, force: yes })
  const { voters, needed, spare } = plan
  run.result(
    { removed: id, voters, needed, spare, members },
    `${text}\nremoved ${id}: its process exits, and its data directory cannot be used again\n\n${showMeta(members)}`,
  )
}

export function addMetaCommands(program: Command, surroundings: Surroundings): void {
  const meta = program.command('meta').description('meta nodes: list, add, remove, transfer leadership')
  withCommon(meta.command('ls'))
    .description('list the meta nodes as the leader sees them')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const members = await run.store.admin.meta.ls(run.limits)
        run.result(members, showMeta(members))
      }),
    )
  withCommon(meta.command('add <id=host:port>'))
    .description('add a node that was started with an empty directory, and wait until it is a voter')
    .addHelpText(
      'after',
      examples(
        'holdfast meta --id m4 --listen host4:7400 --data /var/lib/holdfast/meta --peers m1=host1:7400,m2=host2:7400,m3=host3:7400,m4=host4:7400   # on the new machine',
        'holdfast meta add m4=host4:7400',
      ),
    )
    .action((text: string, flags: CommonOptions) => runWithStore(surroundings, flags, (run) => addMember(run, text)))
  withCommon(meta.command('remove <id>'))
    .description('remove a node; needs --yes if the remaining nodes could not tolerate a failure')
    .option('--yes', 'remove the node even if no failure tolerance remains')
    .addHelpText(
      'after',
      examples('holdfast meta remove m4', 'holdfast meta remove m3 --yes   # from three nodes to two'),
    )
    .action((id: string, flags: CommonOptions & { yes?: boolean }) =>
      runWithStore(surroundings, flags, (run) => removeMember(run, id, flags.yes === true)),
    )
  withCommon(meta.command('transfer [id]'))
    .description('transfer leadership to a node (default: the most up-to-date one)')
    .addHelpText('after', examples('holdfast meta transfer m2', 'holdfast meta transfer'))
    .action((id: string | undefined, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const done = await run.store.admin.meta.transfer(id, run.limits)
        run.result(done, `${done.leader} is the leader; ${done.tookMs} ms without a leader`)
      }),
    )
}
