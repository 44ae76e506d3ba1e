/** Connects the backups of a member to its disks and its meta node. */

import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import { addressOf } from '../../model/address.ts'
import { memberAddresses } from '../../model/enrollment/machines.ts'
import type { Env } from '../../ports/env.ts'
import { type FormerMemberOptions, reportOldFiles } from '../../server/backups/former-member.ts'
import { runKeeper } from '../../server/backups/keep-backups.ts'
import { MemberBackups } from '../../server/backups/member-backups.ts'
import { dataDirectory, diskDirectory } from '../node/directories.ts'
import { certificateOf, type Layout } from './child-arguments.ts'
import { withOwnClient } from './own-client.ts'

export function memberBackups(
  env: Pick<Env, 'clock' | 'log' | 'tasks'>,
  layout: Layout,
  restartMember: () => Promise<void>,
): MemberBackups {
  const { settings, addresses } = layout
  const { dir, backupMs: intervalMs } = settings
  const address = addressOf(addresses.host, addresses.port)
  return new MemberBackups(async ({ memberId, assignment }, options, signal) => {
    const { clusterId, gatewayId } = assignment
    const meta = memberAddresses(assignment)
    const own = { ...env, hasher: await createXxHasher(), entropy: createNodeEntropy() }
    const disks = layout.settings.disks.map((path) => diskDirectory(path))
    if (memberId !== undefined) {
      await withOwnClient(env, meta, certificateOf(settings, 'meta', memberId), (store, net) => {
        const member = { net, address, clusterId }
        const places = { data: dataDirectory(dir), disks, check: { memberId, restartMember } }
        return runKeeper(own, { ...options, ...places, store, member, intervalMs }, signal)
      })
    } else if (gatewayId !== undefined) {
      const files = certificateOf(settings, 'gateway', gatewayId)
      const withClient: FormerMemberOptions['withClient'] = (use) => withOwnClient(env, meta, files, use)
      await reportOldFiles(own, { ...options, clusterId, dir, disks, withClient }, signal)
    }
  })
}
