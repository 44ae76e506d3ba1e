/** Lets days pass in a world of controllers. */

import type { MetaConfig } from '../../../src/config/types.ts'
import { ControlWorld } from '../control/world.ts'

export const hour = 3_600_000
const stepMs = hour / 12

/** One machine for each letter. Its nodes may be silent for a whole step. */
export async function slowWorld(
  machines: string,
  config: Partial<MetaConfig> = {},
  version = 5,
): Promise<ControlWorld> {
  const world = await ControlWorld.make(
    machines.split('').map(() => 'z'),
    { health: { heartbeatMs: 500, suspectMs: hour, downMs: 2 * hour }, ...config },
    version,
  )
  for (const [at, node] of world.nodes.entries()) {
    node.machine = machines.charAt(at)
    node.machineReport = { name: node.machine, declared: true, boot: node.machine }
    node.versionMax = version
    node.cut()
    node.attach()
  }
  await world.advance(3000)
  return world
}

export async function passHours(world: ControlWorld, hours: number, each?: (days: number) => void): Promise<void> {
  for (let passedMs = 0; passedMs < hours * hour; passedMs += stepMs) {
    each?.(stepMs / (24 * hour))
    world.clock.advance(stepMs)
    await world.settle()
  }
}

export async function elect(world: ControlWorld): Promise<void> {
  world.resign()
  await world.settle()
  world.back()
  for (const node of world.nodes) node.attach()
  await world.advance(3000)
}

/** The summaries of the controllers' findings by code. */
export async function findingsOf(world: ControlWorld): Promise<Record<string, string>> {
  const { codes, notices } = await world.control.status()
  const all = [...(codes ?? []), ...(notices ?? [])]
  return Object.fromEntries(
    [...all, ...world.control.leader().tasks.findings(all)].map(({ code, summary }) => [code, summary]),
  )
}
