/** Whatever Prometheus would alert on also reaches an operator who has no Prometheus. */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { alertPolicies } from '../../src/model/alerts/code-policy.ts'
import type { HealthCodeName } from '../../src/model/health-codes.ts'

/** A text is the reason why the alert needs no code. */
const codesOfAlerts: Readonly<Record<string, readonly [HealthCodeName, ...HealthCodeName[]] | string>> = {
  HoldfastChunksLost: ['CHUNKS_LOST'],
  HoldfastLastCopies: ['CHUNKS_LAST_COPY'],
  HoldfastChunksInOneZone: ['CHUNKS_SINGLE_ZONE'],
  HoldfastCannotLoseMachine: ['CHUNKS_SINGLE_MACHINE', 'META_DOWN', 'META_JOIN_FAILED'],
  HoldfastChunksOnOneMachine: ['CHUNKS_SINGLE_MACHINE'],
  HoldfastRepairStuck: ['REPAIR_STUCK'],
  HoldfastCorruptionFound: ['CORRUPTION_FOUND'],
  HoldfastScrubBehind: ['SCRUB_LATE'],
  HoldfastNoLeader: ['NO_QUORUM'],
  HoldfastMachineDown: ['MACHINE_DOWN'],
  HoldfastMetaNodeDown: ['META_DOWN'],
  HoldfastMetaDiverged: ['META_DIVERGED'],
  HoldfastMetaSpaceLow: ['META_LOW_SPACE'],
  HoldfastStorageNodeDown: ['NODE_DOWN'],
  HoldfastClockOff: ['CLOCK_SKEW'],
  HoldfastClockUnconfirmed: ['CLOCK_UNCONFIRMED'],
  HoldfastTaskFailing: ['TASK_FAILING', 'TASK_STALLED', 'TASK_STOPPED'],
  HoldfastVolumeStalled: ['VOLUME_STALLED'],
  HoldfastSpaceLow: ['SPACE_LOW', 'META_FILLING_UP'],
  HoldfastDisksFailing: ['DISK_FAILED', 'DISK_READ_ONLY', 'DISK_SUSPECT'],
  HoldfastDisksFull: ['SPACE_LOW'],
  HoldfastSpaceHeld: ['DELETES_HELD', 'SPACE_LOW'],
  HoldfastBackupStale: ['BACKUP_STALE'],
  HoldfastRescueUnproven: ['REHEARSAL_FAILED', 'REHEARSAL_SKIPPED', 'REHEARSAL_OVERDUE'],
  HoldfastBackupGivenUp: ['BACKUP_GIVEN_UP'],
  HoldfastNodeAddressWrong: ['NODE_ADDRESS'],
  HoldfastPutsRefused: ['PUTS_REFUSED'],
  HoldfastCertificateExpiring: ['CERT_EXPIRING'],
  HoldfastCertificateExpired: ['CERT_EXPIRING'],
  HoldfastSecurityPermissive: ['SECURITY_PERMISSIVE'],
  HoldfastGatewayDown: ['GATEWAY_DOWN'],
  HoldfastGatewayLost: ['GATEWAY_DOWN'],
  HoldfastGatewayErrors: ['TASK_FAILING', 'PUTS_REFUSED', 'NO_QUORUM'],
  HoldfastReplicationStalled: ['REPLICATION_BROKEN', 'REPLICATOR_MISSING'],
  HoldfastReplicationBehind: ['REPLICATION_LAG'],
  HoldfastReplicationParked: ['REPLICATION_PARKED'],
  HoldfastArchiveProblem: ['ARCHIVE_LATE', 'ARCHIVE_FAILING', 'ARCHIVE_PARTIAL', 'ARCHIVE_PAUSED', 'REHEARSAL_FAILED'],
  HoldfastArchiveRemoved: ['ARCHIVE_REMOVED'],
  HoldfastClientsSlow: 'The right latency depends on the hardware and the load. A slow disk is DISK_SUSPECT.',
  HoldfastClientsFailing: 'Clients retry elsewhere. A failed disk, corruption and full disks have their own codes.',
  HoldfastAccessDenied: 'The cluster works as it should, and any stranger could cause the message.',
}

describe('the Prometheus alerts', () => {
  it('each have a health code that causes an alert, or a reason for none', () => {
    const names = readFileSync('deploy/alerts.yml', 'utf8').match(/(?<=- alert: )\w+/g)
    expect(names).to.have.members(Object.keys(codesOfAlerts))
    const codes = Object.values(codesOfAlerts).flatMap((one) => (typeof one === 'string' ? [] : one))
    expect(codes.filter((code) => typeof alertPolicies[code] === 'string')).to.eql([])
  })
})
