/** Connects the backups of a member, and their rehearsal, to its disks and its meta node. */

import { Mutex } from '../../base/async/mutex.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import { Rehearser } from '../../export/rehearse/rehearser.ts'
import { addressOf } from '../../model/address.ts'
import { type Assignment, memberAddresses } from '../../model/enrollment/machines.ts'
import type { Env } from '../../ports/env.ts'
import { type FormerMemberOptions, reportOldFiles, reportOldFilesOnce } from '../../server/backups/former-member.ts'
import { runKeeper } from '../../server/backups/keep-backups.ts'
import { MemberBackups } from '../../server/backups/member-backups.ts'
import { securityFiles } from '../local/security-files.ts'
import { dataDirectory, diskDirectory } from '../node/directories.ts'
import { exportTrials } from '../rehearsal/export-trials.ts'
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
      await withOwnClient(env, meta, certificateOf(settings, 'meta', memberId), async (store, net) => {
        const member = { net, address, clusterId }
        const scratchTurn = new Mutex()
        const places = { data: dataDirectory(dir), disks, check: { memberId, restartMember, scratchTurn } }
        const site = exportTrials(securityFiles(dir).masterKey)
        const onFailed = (): void => void options.changes?.dispatchEvent(new Event('change'))
        const rehearsal = { store, machine: options.machine, clusterId, disks, scratchTurn, site, onFailed }
        await Promise.all([
          runKeeper(own, { ...options, ...places, store, member, intervalMs }, signal),
          new Rehearser({ ...own, crypto: nodeCrypto }, rehearsal, signal).run(),
        ])
      })
    } else if (gatewayId !== undefined) {
      const files = certificateOf(settings, 'gateway', gatewayId)
      const withClient: FormerMemberOptions['withClient'] = (use) => withOwnClient(env, meta, files, use)
      await reportOldFiles(own, { ...options, clusterId, dir, disks, withClient }, signal)
    }
  })
}

/** For a machine that a restore has left behind. Its meta node is no member there, so it calls as its gateway. */
export async function reportFiles(
  env: Pick<Env, 'clock' | 'log' | 'tasks'>,
  { settings }: Layout,
  { clusterId, gatewayId, name: machine }: Assignment,
  { meta, signal }: { readonly meta: readonly string[]; readonly signal: AbortSignal },
): Promise<void> {
  if (gatewayId === undefined) return
  const files = certificateOf(settings, 'gateway', gatewayId)
  const withClient: FormerMemberOptions['withClient'] = (use) => withOwnClient(env, meta, files, use)
  const disks = settings.disks.map((path) => diskDirectory(path))
  const own = { ...env, hasher: await createXxHasher() }
  await reportOldFilesOnce(own, { clusterId, machine, dir: settings.dir, disks, withClient }, signal)
}
