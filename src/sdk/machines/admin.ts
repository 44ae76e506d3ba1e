/** Implements `store.admin.machines`. */

import { machineMemberStates, machineStates } from '../../model/enrollment/machine-states.ts'
import { machineRoles } from '../../model/enrollment/machines.ts'
import type { Env } from '../../ports/env.ts'
import { nameOf } from '../../wire/checks.ts'
import { type holdfast, v1 } from '../../wire/messages.ts'
import { pick } from '../call/required-fields.ts'
import { sleep, within } from '../call/scope.ts'
import { checkText, checkWholeNumber } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type {
  Machine,
  MachineDirected,
  MachineList,
  MachineRemoved,
  MachinesAdmin,
  MaintainMachineOptions,
  RemoveMachineOptions,
} from './types.ts'
import { forLongWork } from '../call/long-work.ts'

/** Covers a membership change. A scan of the machine's chunks extends it. */
const attemptMs = 120_000
const pollMs = 500
/** Each call scans the machine's chunks, so the pause between two is this many times as long as the last. */
const pauseFactor = 4

function roleOf(role: string): Machine['role'] {
  return role === '' ? null : nameOf(role, machineRoles, 'role')
}

function machineOf(machine: holdfast.v1.ListedMachine): Machine {
  return {
    name: machine.name,
    role: roleOf(machine.role),
    ...pick(machine, 'address', 'zone'),
    state: nameOf(machine.state, machineStates, 'state'),
    members: machine.members.map(({ id, state }) => ({ id, state: nameOf(state, machineMemberStates, 'state') })),
    nodes: [...machine.nodes],
    ...pick(machine, 'disks', 'failedDisks', 'capacityBytes', 'usedBytes'),
  }
}

function listOf({ machines, memberCount }: holdfast.v1.MachineList): MachineList {
  return { machines: machines.map(machineOf), memberCount: memberCount || null }
}

export function createMachinesAdmin(env: Env, meta: MetaCaller): MachinesAdmin {
  const { clock } = env
  const ask = (
    action: string,
    name: string,
    options: MaintainMachineOptions,
  ): Promise<holdfast.v1.DirectMachineReply> =>
    within(clock, options, `${action} a machine`, async (signal) => {
      const { forMs = 0, force = false } = options
      checkText(name, 'the name of the machine')
      checkWholeNumber(forMs, 'forMs')
      // Find the leader with a quick call, so that the long timeout is not spent on a dead node.
      await meta.call('listMachines', {}, { signal })
      return await meta.call('directMachine', { name, action, forMs, force }, { signal, attemptMs })
    })
  const direct = async (action: string, name: string, options: MaintainMachineOptions): Promise<MachineDirected> => {
    const { nodes, leader, isWitness, writesAlone } = await ask(action, name, options)
    return {
      nodes: [...nodes],
      leader: leader || null,
      ...(isWitness && { isWitness }),
      ...(writesAlone && { writesAlone }),
    }
  }
  return {
    list: (options = {}) =>
      within(clock, options, 'list machines', async (signal) =>
        listOf(await meta.call('listMachines', {}, { signal })),
      ),
    maintain: (name, options = {}) => direct('maintain', name, options),
    stopHarms: async (name, options = {}) => [...(await ask('check', name, options)).harms],
    activate: (name, options = {}) => direct('activate', name, options),
    remove: (name, options = {}) =>
      within(clock, options, 'remove a machine', (signal) =>
        remove(env, forLongWork(clock, meta), name, { ...options, signal }),
      ),
    setMemberCount: (count, options = {}) =>
      within(clock, options, 'set the number of meta members', async (signal) => {
        checkWholeNumber(count, 'the number of members')
        return listOf(await meta.call('setMemberCount', { count: Math.min(count, 0xffff_ffff) }, { signal }))
      }),
  }
}

async function remove(
  { clock }: Env,
  meta: MetaCaller,
  name: string,
  { signal, force = false, onWait }: RemoveMachineOptions & { readonly signal: AbortSignal },
): Promise<MachineRemoved> {
  checkText(name, 'the name of the machine')
  const { machines } = await meta.call('listMachines', {}, { signal })
  const listed = machines.find((one) => one.name === name)
  const gone = Object.assign(new v1.RemoveMachineReply(), { role: listed?.role ?? '' })
  let last = gone
  // Whoever forces the removal of a running machine expects a drain, and has not agreed to lose data.
  let acceptLoss = force && listed?.storageDown === true
  for (;;) {
    const startedMs = clock.monotonicMs()
    const reply = await meta.call(
      'removeMachine',
      { name, force, acceptLoss, joinedMs: last.joinedMs },
      // An earlier attempt has removed it.
      {
        signal,
        attemptMs,
        afterUnknown: ({ code }) => (code === 'NOT_FOUND' && listed !== undefined ? gone : undefined),
      },
    )
    if (reply.waitsFor === '')
      return {
        role: roleOf(reply.role),
        lostChunks: reply.lostChunks,
        ...(reply === gone && acceptLoss && { isLossUnknown: true }),
      }
    if (reply.waitsFor !== last.waitsFor) onWait?.(reply.waitsFor)
    last = reply
    // The machine may have returned, and may stop again with new data.
    acceptLoss = false
    await sleep(clock, Math.max(pollMs, pauseFactor * (clock.monotonicMs() - startedMs)), signal)
  }
}
