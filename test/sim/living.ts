/** A simulated world that a test drives manually. */

import { SimProcess, type World } from '../../src/sim/world/clock.ts'

export function ignore(): void {}

/** A process that has started. */
export function living(id: string): SimProcess {
  const process = new SimProcess(id)
  process.alive = true
  return process
}

/** Lets the world run until the promise is settled. */
export async function until<T>(world: World, promise: Promise<T>): Promise<T> {
  let settled = false
  promise.then(
    () => (settled = true),
    () => (settled = true),
  )
  await world.run(world.nowMs + 60_000, ignore, () => settled)
  return await promise
}
