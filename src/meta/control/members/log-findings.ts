/** META_CANNOT_WRITE: the members that cannot append to their logs. */

import { showMetaMargin } from '../../../model/disks/tolerance.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import { majority } from '../../../model/limits.ts'
import { canAppend, type LogFault, logFaults } from '../../../model/members/log-faults.ts'
import type { PeerStatus } from '../../common/types.ts'

const remedies: Readonly<Record<LogFault, string>> = {
  hung: 'check that drive and the kernel log',
  failing: 'check that drive and the kernel log, and restart the machine once the drive works',
  full: 'free up space there, but delete nothing in the data directory',
  behind: 'wait until it has caught up, or check the drive of its data directory',
}

/** One finding for each member. A failed write stops a member, so its last report also explains its silence. */
export function logFindings(
  peers: readonly PeerStatus[],
  machineOf: (id: string) => string | undefined,
  spare: number,
): HealthFinding[] {
  const voters = peers.filter(({ role }) => role !== 'learner')
  const hasQuorum = voters.filter(canAppend).length >= majority(voters.length)
  const effect = hasQuorum ? showMetaMargin(spare) : 'writes fail'
  return peers.flatMap(({ id, logFault }): HealthFinding[] => {
    if (logFault === undefined) return []
    const machine = machineOf(id)
    const who = machine ? `meta ${id} on machine ${machine}` : `meta ${id}`
    const cause = `${who} cannot append to its log, because ${logFaults[logFault]}: ${effect}`
    const text = withAdvice(cause, remedies[logFault], '; ')
    return [{ code: 'META_CANNOT_WRITE', severity: spare > 0 ? 'warning' : 'critical', ...text, subjects: [id] }]
  })
}
