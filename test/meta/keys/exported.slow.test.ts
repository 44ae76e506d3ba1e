/** The finding for a master key that was rotated and not exported. */

import { expect } from 'chai'
import { decode } from '../../../src/base/schema.ts'
import { authorityRecord, machineKeys } from '../../../src/core/meta/machines/schema.ts'
import { checkOf, keyOf, newKey, oldKey, onRing } from './kit.ts'

describe('a rotated master key', () => {
  it(
    'is a finding until it is exported (server rule 13)',
    onRing(async (cluster) => {
      const { admin } = cluster.admin
      const ca = decode(authorityRecord, cluster.leader.node!.peek(machineKeys.authority())!)
      await cluster.leader.node!.propose({ kind: 'importAuthority', nowMs: 0, ...ca, adminKeyId: 'KEY' })
      const isAskedFor = async (): Promise<boolean> =>
        (await admin.status()).notices.some(({ code }) => code === 'MASTER_KEY_NOT_EXPORTED')
      await admin.authority.noteMasterKeyExport(checkOf(oldKey))
      expect(await isAskedFor()).to.equal(false)
      for (const key of [newKey, keyOf(3)]) {
        await admin.masterKey.rotate(key)
        await admin.masterKey.retire()
        expect(await isAskedFor()).to.equal(true)
        await admin.authority.noteMasterKeyExport(checkOf(key))
        expect(await isAskedFor()).to.equal(false)
      }
    }),
  )
})
