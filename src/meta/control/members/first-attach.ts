/** Lets an admin call wait for the storage nodes to find a new leader, so that it does not take them for absent. */

import type { Leadership } from '../leadership.ts'

const pollMs = 50
/** Below the time that a client waits for such a call. */
const waitMaxMs = 5000

/** Waits only during the first seconds of a leadership. */
export async function withNodesAttached(leader: Leadership): Promise<Leadership> {
  const { context, topology, sessions } = leader
  const untilMs = context.startedMs + Math.min(context.config.health.downMs, waitMaxMs)
  const isAwaited = (): boolean =>
    [...topology.nodes.values()].some(({ id, health }) => health !== 'down' && sessions.of(id) === undefined)
  while (context.nowMs() < untilMs && isAwaited()) await context.sleep(pollMs)
  return leader
}
