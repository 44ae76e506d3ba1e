/** Connects the backups of a member to its disks and its meta node. */

import { addressOf } from '../../model/address.ts'
import { memberAddresses } from '../../model/enrollment/machines.ts'
import type { Env } from '../../ports/env.ts'
import { MemberBackups } from '../../server/backups/member-backups.ts'
import { dataDirectory } from '../node/directories.ts'
import { certificateOf, type Layout } from './child-arguments.ts'
import { withOwnClient } from './own-client.ts'

export function memberBackups(env: Pick<Env, 'clock' | 'log'>, { settings, addresses }: Layout): MemberBackups {
  const { dir, disks, backupMs: intervalMs } = settings
  const address = addressOf(addresses.host, addresses.port)
  return new MemberBackups(async ({ memberId, assignment }, options, signal) => {
    const { keepBackups } = await import('../backups/keep-backups.ts')
    await withOwnClient(env, memberAddresses(assignment), certificateOf(settings, 'meta', memberId), (store, net) => {
      const member = { net, address, clusterId: assignment.clusterId }
      return keepBackups(
        { ...options, store, member, data: dataDirectory(dir), disks, intervalMs, log: env.log },
        signal,
      )
    })
  })
}
