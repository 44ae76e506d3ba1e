/** The list of join tokens. */

import { expect } from 'chai'
import { emptyBytes } from '../../../src/base/bytes.ts'
import { createEnrollmentCalls } from '../../../src/meta/enrollment/calls.ts'
import { Caller } from '../../../src/meta/rpc/callers.ts'
import { newestVersion } from '../../../src/model/version.ts'
import { MetaKit } from '../kit.ts'

describe('the list of join tokens', () => {
  it('is empty on a restored leader that has not recorded the restore yet (server rule 13)', async () => {
    const kit = await MetaKit.open(newestVersion)
    const authority = { cert: 'ca', sealedKey: emptyBytes, certificateMs: 60_000, adminKeyId: '', s3KeyId: '' }
    const token = { id: '0123456789ab', secretHash: new Uint8Array(32), usesMax: 0, ttlMs: 60_000 }
    await kit.log.command({ kind: 'importAuthority', ...authority })
    await kit.log.command({ kind: 'createToken', role: 'server', ...token })
    const calls = createEnrollmentCalls(kit.deps, () => Promise.resolve())
    const list = async () => (await calls.listTokens({}, undefined, new Caller())).tokens
    expect(await list()).to.have.length(1)
    kit.incarnation = 2
    expect(await list()).to.deep.equal([])
  })
})
