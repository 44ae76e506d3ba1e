/** `machine`: lists, maintains and removes whole machines, and sets the number of meta members. */

import type { Command } from 'commander'
import { memberCounts } from '../../model/enrollment/machine-states.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Machine, MachineList, MachineRemoved } from '../../sdk/machines/types.ts'
import { maintenanceDefaultMs, maintenanceMaxMs, unknownLoss } from './nodes.ts'
import { type CommonOptions, parseTime, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, plural, showBytes, showSeconds, table } from '../format.ts'
import { followWork, isCheck, isDrain } from '../tasks/work.ts'

interface MachineFlags extends CommonOptions {
  readonly yes?: boolean
  readonly for?: string
}

function showMachines(machines: readonly Machine[]): string {
  const rows = machines.map(({ name, role, address, zone, state, members, disks, failedDisks, ...space }) => [
    name,
    role ?? '-',
    address,
    zone || '-',
    state,
    members.map((member) => `${member.id} (${member.state})`).join(', ') || '-',
    failedDisks === 0 ? String(disks) : `${disks} (${failedDisks} failed)`,
    space.capacityBytes === 0 ? '-' : `${showBytes(space.usedBytes)} of ${showBytes(space.capacityBytes)}`,
  ])
  return table(['MACHINE', 'ROLE', 'ADDRESS', 'ZONE', 'STATE', 'META', 'DISKS', 'FILESYSTEM USED'], rows)
}

function showMemberCount({ machines, memberCount }: MachineList): string {
  const members = machines.flatMap((machine) => machine.members).filter(({ state }) => state !== 'joining')
  const has = `the cluster has ${plural(members.length, 'meta member')}`
  if (memberCount === null)
    return `${has}, which change only with "holdfast meta add ID=HOST:PORT" and "holdfast meta remove ID"`
  const hosts = machines.filter((one) => one.role === 'server' || one.members.length > 0).length
  const lack = hosts < memberCount ? `: join ${plural(memberCount - hosts, 'more server machine')}` : ''
  return `${has} and aims for ${memberCount}${lack}`
}

async function maintain(run: Run, name: string, flags: MachineFlags): Promise<void> {
  const forMs = flags.for === undefined ? maintenanceDefaultMs : parseTime(flags.for, '--for', maintenanceMaxMs)
  const done = await run.store.admin.machines.maintain(name, { ...run.limits, forMs, force: flags.yes === true })
  const moved = done.leader === null ? '' : `; meta node ${done.leader} is now the leader`
  const ends = `maintenance ends after ${showSeconds(Math.ceil(forMs / 1000))}, or with "holdfast machine activate ${name}"`
  const isRecorded = done.nodes.length > 0 || done.isWitness === true
  const text = !isRecorded
    ? `machine ${name} has no storage node, and may stop`
    : `machine ${name} is in maintenance, and may stop`
  const alone =
    done.writesAlone &&
    `machine ${done.writesAlone} writes alone meanwhile: new objects exist only there until ${name} has copied them`
  run.result({ machine: name, ...done }, [`${text}${moved}`, alone, isRecorded && ends].filter(Boolean).join('\n'))
}

export function showRemoved(name: string, { role, lostChunks, isLossUnknown }: MachineRemoved): string {
  return [
    role === null
      ? `the nodes of machine ${name} are removed; in a secure cluster, revoke the certificate of its gateway with "holdfast cert revoke gateway NODE"`
      : `machine ${name} is removed, and its certificates are revoked; its name and address are free for a new machine`,
    isLossUnknown === true && unknownLoss,
    lostChunks > 0 && `${plural(lostChunks, 'chunk')} had no other replica: "holdfast fsck" names the objects`,
    role === 'server' &&
      'it knew the admin key and perhaps the master key: wipe its data directory, or else see "holdfast help machines/secrets"',
  ]
    .filter((line) => line !== false)
    .join('\n')
}

async function remove(run: Run, name: string, flags: MachineFlags): Promise<void> {
  let waiting = ''
  try {
    const removed = await followWork(
      run,
      (one) => isDrain(one) || isCheck(one),
      (reporter) => {
        const onWait = (waitsFor: string): void => {
          // The amount after the colon changes all the time, and the reporter shows it.
          if (waitsFor.split(':')[0] === waiting.split(':')[0]) return
          waiting = waitsFor
          reporter.end()
          run.surroundings.stderr.write(`removing ${name}: ${waitsFor}\n`)
        }
        return run.store.admin.machines.remove(name, { ...run.limits, force: flags.yes === true, onWait })
      },
    )
    run.result({ removed: name, ...removed }, showRemoved(name, removed))
  } catch (cause) {
    const error = asStoreError(cause, `remove machine ${name}`)
    if (waiting !== '' && error.code !== 'NOT_FOUND') {
      const advice = `run the command again to finish, or "holdfast machine activate ${name}" to keep the machine`
      run.surroundings.stderr.write(`${name} is not removed yet: ${advice}\n`)
    }
    if (error.code !== 'NO_QUORUM') throw error
    const advice = 'if most of them are permanently lost, see "holdfast help metadata/recovery"'
    throw new StoreError(error.code, `${error.message}; ${advice}`, { cause, outcome: error.outcome })
  }
}

function parseCount(text: string): number {
  const count = memberCounts.find((one) => String(one) === text)
  if (count !== undefined) return count
  throw new StoreError('USAGE', `${quote(text)} is not a number of meta members: use ${memberCounts.join(' or ')}`)
}

export function addMachineCommands(program: Command, surroundings: Surroundings): void {
  const machine = program.command('machine').description('machines: list, maintain, remove')
  const add = (usage: string, description: string, ...lines: readonly string[]): Command =>
    withCommon(machine.command(usage))
      .description(description)
      .addHelpText('after', examples(...lines))
  add('ls', 'list machines with their meta members and disks', 'holdfast machine ls').action((flags: CommonOptions) =>
    runWithStore(surroundings, flags, async (run) => {
      const { machines } = await run.store.admin.machines.list(run.limits)
      run.result(machines, showMachines(machines))
    }),
  )
  add(
    'maintain <name>',
    'announce a stop: its data is not re-replicated, no meta member is replaced, and leadership moves away',
    'holdfast machine maintain b --for 2h',
  )
    .option('--for <time>', 'end maintenance automatically after this time (default: 30m, at most 168h)')
    .option('--yes', 'proceed even if data, puts or the quorum would not survive a stop of the machine')
    .action((name: string, flags: MachineFlags) =>
      runWithStore(surroundings, flags, (run) => maintain(run, name, flags)),
    )
  add('activate <name>', 'end maintenance or an unfinished removal', 'holdfast machine activate b').action(
    (name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const done = await run.store.admin.machines.activate(name, run.limits)
        run.result({ machine: name, ...done }, `machine ${name} is active`)
      }),
  )
  add('remove <name>', 'permanently remove a machine; a running one is drained first', 'holdfast machine remove b')
    .option('--yes', 'accept less redundancy, and the loss of last replicas on a machine that is down')
    .action((name: string, flags: MachineFlags) => runWithStore(surroundings, flags, (run) => remove(run, name, flags)))
  add('members [count]', 'show the number of meta members, or set it to 3 or 5', 'holdfast machine members 5').action(
    (text: string | undefined, flags: CommonOptions) => {
      const count = text === undefined ? undefined : parseCount(text)
      return runWithStore(surroundings, flags, async (run) => {
        const { machines } = run.store.admin
        const list = await (count === undefined
          ? machines.list(run.limits)
          : machines.setMemberCount(count, run.limits))
        run.result(list, showMemberCount(list))
      })
    },
  )
}
