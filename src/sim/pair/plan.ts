/** The choices of a seed. They are drawn before the run, so a seed keeps them when the servers' code changes. */

import { Seeded } from '../world/seed.ts'

export const machineNames = ['a', 'b', 'w'] as const
export type MachineName = (typeof machineNames)[number]

const machineFaults = ['power cut', 'freeze', 'silence', 'kill', 'maintenance', 'cut link'] as const
const serverFaults = [...machineFaults, 'power cut', 'dead disk', 'dead disks'] as const
export type PairFault = (typeof serverFaults)[number]

export interface Step {
  readonly machine: MachineName
  /** Undefined: the machine returns. */
  readonly fault?: PairFault | undefined
  /** The other end of a cut link. */
  readonly peer?: MachineName | undefined
  /** Until the next step. */
  readonly waitMs: number
}

export interface PairPlan {
  /** The number of disks of each server. */
  readonly disks: readonly [number, number]
  readonly steps: readonly Step[]
}

/** Each machine occurs twice: it fails, and it returns. */
function ordersAfter(begun: readonly MachineName[]): (readonly MachineName[])[] {
  const open = machineNames.filter((name) => begun.filter((one) => one === name).length < 2)
  return open.length === 0 ? [begun] : open.flatMap((name) => ordersAfter([...begun, name]))
}

const orders = ordersAfter([])
/** It shares no factor with the 90 orders, and makes neighbouring seeds begin differently. */
const stride = 37
const layouts: readonly PairPlan['disks'][] = [
  [1, 1],
  [2, 2],
  [1, 2],
  [2, 1],
  [3, 1],
]

export function drawPairPlan(seed: number): PairPlan {
  const dice = new Seeded(seed).fork('pair')
  const order = orders[(seed * stride) % orders.length] ?? []
  const steps = order.map((machine, at): Step => {
    const waitMs = dice.pick([500, 5000, 10_000, 10_000, 20_000]) * dice.between(0.6, 1)
    if (order.indexOf(machine) < at) return { machine, waitMs }
    const fault = dice.pick<PairFault>(machine === 'w' ? machineFaults : serverFaults)
    const peer = fault === 'cut link' ? dice.pick(machineNames.filter((name) => name !== machine)) : undefined
    return { machine, fault, peer, waitMs }
  })
  return { disks: dice.pick(layouts), steps }
}
