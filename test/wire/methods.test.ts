/** The method descriptors must list the same RPCs as the .proto files. */

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader'
import { expect } from 'chai'
import { protoRoot } from '../../src/drivers/grpc/reflection.ts'
import { v1 } from '../../src/wire/messages.ts'
import {
  enrollmentMethods,
  metaCalls,
  metaMethods,
  nodeMethods,
  raftMethods,
  restoreMethods,
  storageMethods,
} from '../../src/wire/methods.ts'
import { codeOnly, readSources } from '../../tools/tidy/source.ts'

describe('method descriptors', () => {
  const folder = join('holdfast', 'v1')
  const files = readdirSync(join(protoRoot(), folder)).filter((name) => name.endsWith('.proto'))
  const definition = loadSync(
    files.map((name) => join(folder, name)),
    { includeDirs: [protoRoot()] },
  )
  const rpcsOf = (service: string) => Object.values(definition[`holdfast.v1.${service}`] as ServiceDefinition)
  const services = {
    Meta: metaMethods,
    Storage: storageMethods,
    NodeControl: nodeMethods,
    Raft: raftMethods,
    Restore: restoreMethods,
    Enrollment: enrollmentMethods,
  }

  for (const [service, methods] of Object.entries(services)) {
    it(`list the same RPCs as the ${service} service`, () => {
      const declared = rpcsOf(service).map(
        (rpc) => `${rpc.path} ${rpc.requestStream || rpc.responseStream ? 'stream' : 'unary'}`,
      )
      const described = Object.values<{ path: string; kind: string }>(methods).map(
        ({ path, kind }) => `${path} ${kind}`,
      )
      expect(described.sort()).to.deep.equal(declared.sort())
    })
  }

  it('give each Meta call the messages of its RPC, as a unary method and on the Session stream', () => {
    const classOf = ({ type }: { type: object }) => v1[(type as { name: keyof typeof v1 }).name]
    const empty = new Uint8Array()
    for (const [name, call] of Object.entries(metaCalls)) {
      const rpc = rpcsOf('Meta').find(({ path }) => path === call.path)
      if (rpc === undefined) expect.fail(`${call.path} is not in meta.proto`)
      expect(rpc.originalName).to.equal(name)
      const request = v1.MetaRequest.decode(v1.MetaRequest.encode({ [name]: {} }).finish())
      const reply = v1.MetaReply.decode(v1.MetaReply.encode({ [name]: {} }).finish())
      expect(call.decodeRequest(empty), name).to.be.instanceOf(classOf(rpc.requestType))
      expect(call.decodeReply(empty), name).to.be.instanceOf(classOf(rpc.responseType))
      expect(Reflect.get(request, name), `MetaRequest.${name}`).to.be.instanceOf(classOf(rpc.requestType))
      expect(Reflect.get(reply, name), `MetaReply.${name}`).to.be.instanceOf(classOf(rpc.responseType))
    }
  })

  it('have no Meta call that the SDK does not make', async () => {
    const sdk = (await readSources(process.cwd(), 'src/sdk')).map(({ text }) => codeOnly(text, false)).join('\n')
    // The readiness probe has a stream of its own, and reads the reply's field itself.
    const isMade = (name: string) => sdk.includes(`'${name}'`) || sdk.includes(`outcome.${name})`)
    expect(Object.keys(metaCalls).filter((name) => !isMade(name))).to.deep.equal([])
  })
})
