/** A gateway's probes of nodes that are older, or that another node has replaced at an address. */

import { expect } from 'chai'
import { createGrpcServer, type GrpcServer } from '../../src/drivers/grpc/server.ts'
import { createNodeEnv, type NodeEnv } from '../../src/main/compose.ts'
import { MetaProbe, StorageProbe } from '../../src/sdk/readiness/probes.ts'
import { serveIdentity } from '../../src/storage/rpc/identity.ts'
import { metaMethods } from '../../src/wire/methods.ts'
import { silentLog } from '../support/fakes/sinks.ts'
import { until } from '../support/processes.ts'

describe('the probes of a gateway', () => {
  const servers: GrpcServer[] = []
  let env: NodeEnv

  beforeEach(async () => {
    env = await createNodeEnv({ level: 'error' })
  })

  afterEach(async () => {
    await env.net.close()
    await Promise.all(servers.splice(0).map((server) => server.close(0)))
  })

  async function listen(bind?: (server: GrpcServer) => void): Promise<string> {
    const server = createGrpcServer({ log: silentLog, metrics: env.metrics })
    servers.push(server)
    bind?.(server)
    return `127.0.0.1:${await server.listen('127.0.0.1:0')}`
  }

  it('counts a storage node that does not know the ping as reached', async () => {
    const probe = new StorageProbe(env, 's1')
    probe.ask([await listen()])
    await until('the node counts', () => probe.hasAnswered)
  })

  it('moves on from an address at which another storage node answers', async () => {
    const asked = new Set<string>()
    const start = (node: string): Promise<string> =>
      listen((server) =>
        serveIdentity(server, () => {
          asked.add(node)
          return { node }
        }),
      )
    const addresses = [await start('s2'), await start('s1')]
    const probe = new StorageProbe(env, 's1')
    const round = (): boolean => {
      const { hasAnswered } = probe
      probe.ask(addresses)
      return hasAnswered
    }
    await until('the node counts', round)
    expect([...asked]).to.include('s1')
  })

  it('recognizes a meta node that does not know the report', async () => {
    const address = await listen((server) =>
      server.stream(metaMethods.session, (stream) => {
        stream.onClose(() => undefined)
        stream.onMessage(({ call }) => stream.send({ call, error: { code: 'INVALID_ARGUMENT' } }))
      }),
    )
    const probe = new MetaProbe(env, [address])
    probe.ask({ id: 'g1' })
    expect(await until('the node answers', () => probe.answer, 10_000)).to.deep.equal({ isOlder: true })
  })
})
