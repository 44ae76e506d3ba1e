/** Calls that share a Session stream over a real connection: a bad call does not affect the others. */

import { expect } from 'chai'
import { isStoreError, StoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import { type holdfast, v1 } from '../../../src/wire/messages.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { createKit, type Kit } from '../../drivers/grpc/kit.ts'
import { RawSession } from '../../support/clients/raw-session.ts'
import { id, MetaKit } from '../kit.ts'

type Request = Omit<holdfast.v1.MetaRequest.$Properties, 'call'>

const tooLong = 'x'.repeat(limits.messageBytesMax + 1)
const manyPairs = Object.fromEntries(Array.from({ length: 171 }, (_, i) => [`n${i}`, '']))
const put = (key: string) => ({
  bucket: 'photos',
  key,
  etag: '0'.repeat(16),
  copies: 3,
  write: 'all',
  metadata: manyPairs,
})
const richCommit: Request = {
  commit: { commitId: id(9), operations: Array.from({ length: 128 }, (_, i) => ({ put: put(`k${i}`) })) },
}
/** A client that validates nothing before sending, like a third-party client. */
const careless = {
  ...metaMethods.session,
  encodeRequest: (message: holdfast.v1.MetaRequest.$Properties) => v1.MetaRequest.encode(message).finish(),
}

describe('a session that many calls share', () => {
  let net: Kit
  let kit: MetaKit
  let address: string
  let sessions: RawSession[]

  beforeEach(async () => {
    net = createKit()
    kit = await MetaKit.open()
    address = await net.start((server) => void kit.serve(server))
    sessions = []
  })

  afterEach(async () => {
    await Promise.all(sessions.map((session) => session.close()))
    await net.stop()
  })

  /** The call's error code. Another call waits on the same stream meanwhile, and is answered afterwards. */
  async function codeBeside(request: Request, method?: typeof careless): Promise<string | undefined> {
    const session = await RawSession.open(address, method)
    sessions.push(session)
    let release = (): void => undefined
    kit.hold = new Promise((resolve) => {
      release = resolve
    })
    const neighbour = session.call({ grantLease: { ttlMs: 60_000 } })
    const code = await session.call(request).then(
      (reply) => reply.error?.code,
      (error: unknown) => (isStoreError(error) ? error.code : String(error)),
    )
    release()
    expect((await neighbour).grantLease?.id).greaterThan(0)
    return code
  }

  it('survives a request that is too large to send, or has too many entries', async () => {
    expect(await codeBeside({ openObject: { bucket: 'photos', key: tooLong } })).equal('INVALID_ARGUMENT')
    expect(await codeBeside(richCommit)).equal('INVALID_ARGUMENT')
  })

  it('says whether an answer UNAVAILABLE comes from the leader', async () => {
    const session = await RawSession.open(address)
    sessions.push(session)
    kit.catchUp = () => Promise.reject(new StoreError('UNAVAILABLE', 'not ready'))
    const answer = async () => (await session.call({ openObject: { bucket: 'photos', key: 'cat' } })).error
    expect(await answer()).to.include({ code: 'UNAVAILABLE', fromLeader: true })
    kit.catchUp = () => {
      kit.control.leading = false
      return Promise.reject(new StoreError('UNAVAILABLE', 'this node has lost its leadership'))
    }
    expect(await answer()).to.include({ code: 'UNAVAILABLE', fromLeader: false })
  })

  it('survives a request that the node cannot decode', async () => {
    expect(await codeBeside(richCommit, careless)).equal('INVALID_ARGUMENT')
    expect(await codeBeside({ openObject: { bucket: 'photos', key: '\ud800' } }, careless)).equal('INVALID_ARGUMENT')
  })

  it('survives a reply that is too large or cannot be decoded', async () => {
    kit.control.repairStatus = () => Promise.resolve({ preset: tooLong })
    expect(await codeBeside({ repairStatus: {} })).equal('INVALID_ARGUMENT')
    kit.control.repairStatus = () => Promise.resolve({ preset: '\ud800' })
    expect(await codeBeside({ repairStatus: {} })).equal('INTERNAL')
  })
})
