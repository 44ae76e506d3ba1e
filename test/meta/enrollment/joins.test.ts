/** The leader's side of a join, with a real state and without a network. */

import { setImmediate as turn } from 'node:timers/promises'
import { expect } from 'chai'
import { emptyBytes, utf8 } from '../../../src/base/bytes.ts'
import type { JoinCommand } from '../../../src/core/meta/machines/join.ts'
import { decodeCommand } from '../../../src/core/meta/schema/commands.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { Admission } from '../../../src/meta/enrollment/admission.ts'
import { EnrollmentService } from '../../../src/meta/enrollment/service.ts'
import { createPoints } from '../../../src/meta/state/queries.ts'
import type { StoreError } from '../../../src/model/errors.ts'
import type { NetServer } from '../../../src/ports/net.ts'
import { v1 } from '../../../src/wire/messages.ts'
import { World } from '../../core/meta/world.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

type Deps = ConstructorParameters<typeof EnrollmentService>[0]

const join = new v1.JoinDetails({ tokenId: '000000000001', tokenSecret: 'secret', name: 'a', storageCount: 4 })
const request = new v1.CheckInRequest({
  publicKey: Uint8Array.of(1),
  instance: 'a'.repeat(32),
  host: '10.0.0.1',
  port: 7400,
  join,
})
const { signal } = new AbortController()

function leader({ version = 5, closedPort = 0, barrier = async (): Promise<void> => undefined }): Deps {
  const world = World.founded(2, version)
  world.ok({
    kind: 'importAuthority',
    cert: 'ca',
    sealedKey: emptyBytes,
    certificateMs: 60_000,
    adminKeyId: '',
    s3KeyId: '',
  })
  const secretHash = nodeCrypto.sha256(utf8(join.tokenSecret))
  world.ok({ kind: 'createToken', id: join.tokenId, secretHash, role: 'server', usesMax: 0, ttlMs: 3_600_000 })
  const probe = async (address: string) => (address.endsWith(`:${closedPort}`) ? 'timed out' : undefined)
  const security = {
    crypto: nodeCrypto,
    masterKey: new Uint8Array(32),
    enrollment: { verify: () => true, isHost: () => true, probe },
    audit: { record: () => undefined },
  }
  const clock = Object.assign(new ManualClock(), { wallMs: () => 0 })
  return {
    env: { clock, entropy: createNodeEntropy(), security },
    machine: {
      get points() {
        return createPoints((key) => world.getSync(key))
      },
      cluster: () => ({ version }),
    },
    control: { current: {} },
    replicator: {
      clusterIncarnation: () => 1,
      refusesGrowth: () => false,
      barrier,
      propose: async (bytes: Uint8Array) => world.ok(decodeCommand(bytes) as JoinCommand),
    },
  } as unknown as Deps
}

describe('a join at the leader', () => {
  async function storageIdsFrom(deps: Deps): Promise<readonly string[] | undefined> {
    const admission = new Admission(deps, new EnrollmentService(deps).sessions)
    await admission.admit({ request, challenge: emptyBytes, from: request.host, signal }, join)
    return deps.machine.points.machines()[0]?.storageIds
  }

  /** The error for a join that is in flight when `meanwhile` runs and the state closes. */
  async function answerAfter(meanwhile: (service: EnrollmentService) => void): Promise<StoreError> {
    let close: (error: Error) => void = () => expect.fail('the join has not reached the barrier')
    const service = new EnrollmentService(leader({ barrier: () => new Promise((_, reject) => void (close = reject)) }))
    let receive: ((message: unknown) => void) | undefined
    const answer = new Promise<StoreError>((destroy) => {
      const onMessage = (handler: typeof receive): void => void (receive = handler)
      const stream = { destroy, onMessage, onClose: () => undefined, send: () => undefined }
      const open = (_: unknown, accept: (stream: object, context: object) => void): void =>
        accept(stream, { tls: {}, peer: '10.0.0.1:1', signal })
      service.bind({ stream: open } as unknown as NetServer)
    })
    receive?.(request)
    await turn()
    meanwhile(service)
    close(new Error('Database is not open'))
    return answer
  }

  it('gives only the storage nodes whose ports answer, and one below version 5', async () => {
    expect(await storageIdsFrom(leader({}))).to.eql(['a', 'a-2', 'a-3', 'a-4'])
    expect(await storageIdsFrom(leader({ closedPort: 7412 }))).to.eql(['a', 'a-2'])
    expect(await storageIdsFrom(leader({ version: 4 }))).to.eql(['a'])
  })

  it('gets UNAVAILABLE from a meta node that stops meanwhile, so that the machine repeats it with its key', async () => {
    const { code, retryable, outcome } = await answerAfter((service) => service.stop())
    expect({ code, retryable, outcome }).to.eql({ code: 'UNAVAILABLE', retryable: true, outcome: 'unknown' })
    expect((await answerAfter(() => undefined)).code).to.equal('INTERNAL')
  })
})
