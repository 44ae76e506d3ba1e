/** The cluster's part of `doctor --report`. It asks only for what holds no secret, and a failed call costs only its section. */

import { asStoreError } from '../../model/errors.ts'
import type { Run } from '../context.ts'

const callMs = 10_000
/** The newest incidents come with their decisions. */
const detailedMax = 5

export async function clusterSections(
  { store: { admin }, limits }: Run,
  hasLeader: boolean,
): Promise<Record<string, unknown>> {
  const options = { ...limits, timeoutMs: callMs, adaptiveTimeout: true }
  const ofLeader = {
    status: () => admin.status(options),
    nodeVersions: () => admin.version.status(options),
    machines: () => admin.machines.list(options),
    tasks: () => admin.tasks(options),
    incidents: async () => {
      const { incidents } = await admin.incidents.list(options)
      return Promise.all(
        incidents.map(async (one, at) => (at < detailedMax ? admin.incidents.get(one.id, options) : one)),
      )
    },
    defaults: () => admin.defaults.get(options),
    repair: () => admin.repair.status(options),
    scrub: () => admin.scrub.status(options),
    deletes: () => admin.deletes.status(options),
    clocks: () => admin.clockStatus(options),
    alerts: () => admin.alerts.list(options),
    drills: () => admin.drills.status(options),
  }
  const calls: Record<string, () => Promise<unknown>> = hasLeader ? ofLeader : { members: () => admin.survey(options) }
  const sections = Object.entries(calls).map(async ([name, call]) => {
    return [name, await call().catch((error: unknown) => ({ error: asStoreError(error, name).message }))] as const
  })
  return Object.fromEntries(await Promise.all(sections))
}
