/** A stream keeps the certificate that it was opened with, so a client leaves it after a renewal. */

import { expect } from 'chai'
import { createGrpcServer } from '../../../src/drivers/grpc/server.ts'
import { createNodeEnv } from '../../../src/main/compose.ts'
import type { NetClient } from '../../../src/ports/net.ts'
import { MetaClient } from '../../../src/sdk/meta/session.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { codeOf } from '../../support/outcomes.ts'

describe('a client whose certificate is renewed', () => {
  const { signal } = new AbortController()
  let certificate: string
  /** The certificate of the stream of each call. */
  let used: string[]
  let isRefused: (opened: string) => boolean
  let call: () => Promise<unknown>
  let close: () => Promise<unknown>

  beforeEach(async () => {
    certificate = 'old'
    used = []
    isRefused = () => false
    const env = { ...(await createNodeEnv({ level: 'error' })), log: silentLog }
    const server = createGrpcServer({ log: silentLog, metrics: env.metrics })
    server.stream(metaMethods.session, (stream) => {
      const opened = certificate
      stream.onClose(() => undefined)
      stream.onMessage(({ call, body }) => {
        if (body !== undefined) used.push(opened)
        const error = { code: 'UNAUTHENTICATED', message: 'the certificate has expired', definite: true }
        stream.send(body !== undefined && isRefused(opened) ? { call, error } : { call, versionStatus: {} })
      })
    })
    const net: NetClient = {
      call: env.net.call.bind(env.net),
      open: env.net.open.bind(env.net),
      close: () => env.net.close(),
      certificateId: () => certificate,
    }
    const meta = new MetaClient({ ...env, net }, [`127.0.0.1:${await server.listen('127.0.0.1:0')}`])
    call = () => meta.call('versionStatus', {}, { signal })
    close = () => {
      meta.close()
      return Promise.all([net.close(), server.close(0)])
    }
  })
  afterEach(() => close())

  it('makes its next call with the new one', async () => {
    await call()
    certificate = 'new'
    await call()
    expect(used).to.deep.equal(['old', 'new'])
  })

  it('repeats a call that was in flight when the old one expired, but no other refused call', async () => {
    isRefused = () => {
      certificate = 'new'
      return true
    }
    expect(await codeOf(call())).to.equal('UNAUTHENTICATED')
    expect(used).to.deep.equal(['old', 'new'])
  })
})
