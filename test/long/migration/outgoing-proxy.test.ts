/** `holdfast server` and the command line behind Tinyproxy. */

import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:https'
import type { AddressInfo } from 'node:net'
import { CreateBucketCommand, GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { Daemons, freePorts } from '../../../bench/peers/daemons.ts'
import { testAuthority } from '../../support/certificates.ts'
import { type Peer, startMinio } from '../../support/peers/peers.ts'
import { spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

requires('minio', 'tinyproxy').describe('a server behind a proxy', () => {
  const machine = testMachines()
  let [minio, proxy, receiver]: [Peer?, Daemons?, Server?] = []

  afterEach(async () => {
    receiver?.close().closeAllConnections()
    await Promise.all([minio?.stop(), proxy?.stop()])
  })

  it('sends migrations, copies, events and alerts through it, and nothing else', async () => {
    const server = machine('a')
    const file = (name: string, text: string): string => {
      writeFileSync(machine.path(name), text)
      return machine.path(name)
    }
    minio = await startMinio(machine.path('minio'))
    const { client, origin, environment } = minio
    const { cert, key, ca } = await (await testAuthority()).issue('gateway', 'g1')
    const received: unknown[] = []
    receiver = createServer({ cert, key }, ({ url }, response) => response.end(String(received.push(url))))
    await once(receiver.listen(0, '127.0.0.1'), 'listening')
    const hook = `127.0.0.1:${(receiver.address() as AddressInfo).port}`

    const [port] = await freePorts(1)
    const settings = `Port ${port}\nListen 127.0.0.1\nBasicAuth me proxysecret\nLogLevel Connect\nMaxClients 200\n`
    proxy = new Daemons(machine.path('proxy'))
    proxy.start('proxy', 'tinyproxy', ['-d', '-c', file('proxy.conf', settings)])
    const url = `http://me:proxysecret@127.0.0.1:${port}`
    const variables = {
      http_proxy: url,
      https_proxy: url,
      no_proxy: 'other.invalid',
      NODE_EXTRA_CA_CERTS: file('ca', ca),
    }
    let output = ''
    const run = async (line: string): Promise<void> => {
      const env = { ...environment, ...variables }
      const { code, stdout, stderr } = await spawnCli([...line.split(' '), '--dir', server.dir], { env }).ended
      expect(code, `${line}: ${stdout}${stderr}`).to.equal(0)
      output += stdout + stderr
    }

    await server.start(['--init', '--single'], variables)
    const Body = 'text'.repeat(2_500_000)
    for (const Bucket of ['old', 'far']) await client.send(new CreateBucketCommand({ Bucket }))
    await client.send(new PutObjectCommand({ Bucket: 'old', Key: 'a ü%', Body }))
    await run(`migrate start new --from ${origin}/old --wait`)
    await run('migrate finish new')
    await run(`replication add new --to ${origin}/far`)
    const copy = await until('the copy arrives', () =>
      client.send(new GetObjectCommand({ Bucket: 'far', Key: 'a ü%' })),
    )
    expect((await copy.Body?.transformToString()) === Body).to.equal(true)
    await run('replication verify new')
    await run(`webhook add hook --url https://${hook}/event --bucket new`)
    await server.withStore((store) => store.put('new', 'later', 'text'))
    await until('the event arrives', () => received.includes('/event'))
    await run(`alert add chat --url-file ${file('url', `https://${hook}/alert`)}`)
    await run('alert test')
    expect(received).to.include('/alert')

    const log = readFileSync(machine.path('proxy/proxy.log'), 'utf8')
    const targets = [...log.matchAll(/Request \(.*?\): \w+ (?:http:\/\/)?([^/ ]+)/g)].map(([, host]) => host)
    expect([...new Set(targets)]).to.deep.equal([new URL(origin).host, hook])
    expect(targets.filter((host) => host === hook).length).to.be.at.least(2)
    expect(log).to.include(`GET ${origin}/old/a%20`).and.include(`PUT ${origin}/far/a%20`)
    expect(output + server.running.output()).to.not.match(/proxysecret|the proxy failed/)

    await proxy.stop()
    await run('alert test')
    await until('the server warns', () => server.running.output().includes('the proxy failed for a private host'))
    expect(server.running.output()).to.not.include('proxysecret')
  })
})
