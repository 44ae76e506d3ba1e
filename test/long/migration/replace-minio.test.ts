/** `holdfast server --single` with the variables, the volume and the buckets of a MinIO container. The tests run in order. */

import { once } from 'node:events'
import { mkdirSync, readdirSync, rmdirSync } from 'node:fs'
import { createServer, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { CreateBucketCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { spawnCli, until } from '../../support/processes.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

describe("holdfast server in the place of MinIO's container", function () {
  this.timeout(100_000)
  const machine = testMachines()
  const flags = ['--init', '--single', '--s3-tls', 'off']
  async function restart(user: string, password: string, buckets = ''): Promise<void> {
    await machine('one').stop()
    await machine('one').start(flags, {
      MINIO_ROOT_USER: user,
      MINIO_ROOT_PASSWORD: password,
      HOLDFAST_BUCKETS: buckets,
    })
  }
  async function accepts(user: string, password: string): Promise<boolean> {
    const env = { HOLDFAST_ACCESS_KEY: user, HOLDFAST_SECRET_KEY: password }
    return (await spawnCli(['ls', '--dir', machine('one').dir], { env }).ended).code === 0
  }

  it("refuses MinIO's volume and writes nothing to it", async () => {
    const one = machine('one')
    mkdirSync(join(one.dir, '.minio.sys'), { recursive: true })
    expect(await one.refusal(flags)).to.include('holdfast migrate')
    expect(readdirSync(one.dir, { recursive: true })).to.eql(['.minio.sys'])
    rmdirSync(join(one.dir, '.minio.sys'))
  })

  it('replaces the key when the password or the user changes', async () => {
    await restart('minioadmin', 'minioadmin')
    expect(await accepts('minioadmin', 'minioadmin')).to.equal(true)
    await restart('minioadmin', 'new pass', 'photos')
    expect([await accepts('minioadmin', 'minioadmin'), await accepts('minioadmin', 'new pass')]).to.eql([false, true])
    expect((await machine('one').s3('GET', '/')).text).to.include('photos')
    await restart('abc', 'new pass')
    expect([await accepts('minioadmin', 'new pass'), await accepts('abc', 'new pass')]).to.eql([false, true])
  })

  it('keeps the key if the new password is invalid', async () => {
    await restart('abc', 'short')
    expect(machine('one').running.output()).to.include('are ignored')
    expect(await accepts('abc', 'new pass')).to.equal(true)
  })

  it('revives no revoked key', async () => {
    const one = machine('one')
    await one.ok('key add admin')
    await one.ok('key revoke abc')
    await until('the machine has the new key', async () => (await one.cli('ls')).code === 0)
    await restart('abc', 'new pass')
    expect(await accepts('abc', 'new pass')).to.equal(false)
    expect(one.running.output()).to.include('was revoked')
  })
})

async function startProxy(origin: string): Promise<Server> {
  const proxy = createServer(({ method, url: path, headers }, response) => {
    request(origin, { method, path, headers }, (answer) => {
      answer.pipe(response.writeHead(answer.statusCode ?? 502, { ...answer.headers, server: 'nginx' }))
    })
      .on('error', () => response.destroy())
      .end()
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  return proxy
}

requires('minio').describe('a migration from MinIO behind a proxy that replaces the Server header', () => {
  const machine = testMachines()

  it('explains and turns on MinIO compatibility, also for an empty bucket', async () => {
    const server = machine('a')
    await server.start(['--init', '--single'])
    mkdirSync(machine.path('minio'), { recursive: true })
    const minio = await startMinio(machine.path('minio'))
    const proxy = await startProxy(minio.origin)
    const migrate = async (verb: string): Promise<string> => {
      const from = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
      const words = ['migrate', verb, '--all', '--from', from, '--dir', server.dir]
      return (await spawnCli(words, { env: minio.environment }).ended).stdout
    }
    try {
      for (const Bucket of ['empty', 'files']) await minio.client.send(new CreateBucketCommand({ Bucket }))
      await minio.client.send(new PutObjectCommand({ Bucket: 'files', Key: '/pub/x', Body: 'text' }))
      expect(await migrate('plan')).to.include('the key /a names a')
      await migrate('start')
      expect(await server.ok('bucket show empty')).to.include('MinIO compatible')
      await server.ok('migrate finish files')
      expect((await server.s3('GET', '/files//pub/x')).text).to.equal('text')
      expect(await server.ok('bucket minio-compatible files off')).to.not.include('MinIO compatible')
    } finally {
      proxy.close().closeAllConnections()
      await minio.stop()
    }
  }).timeout(100_000)
})

requires('minio').describe('a migration from MinIO that allows only some origins', () => {
  const machine = testMachines()

  it('allows only those, and exits with 1 only if it leaves something behind', async () => {
    const server = machine('a')
    await server.start(['--init', '--single'])
    mkdirSync(machine.path('minio'), { recursive: true })
    const minio = await startMinio(machine.path('minio'), { origins: 'https://app.example,https://*.app.example' })
    try {
      for (const Bucket of ['files', 'covered']) await minio.client.send(new CreateBucketCommand({ Bucket }))
      await minio.client.send(new PutObjectCommand({ Bucket: 'files', Key: 'a', Body: 'text' }))
      for (const Key of ['report', 'report/', 'report/2025'])
        await minio.client.send(new PutObjectCommand({ Bucket: 'covered', Key, Body: new Uint8Array(0) }))
      const words = ['migrate', 'start', '--all', '--from', minio.origin, '--dir', server.dir]
      expect((await spawnCli(words, { env: minio.environment }).ended).code).to.equal(0)
      await server.ok('migrate finish files')
      expect(await server.ok('bucket show files'))
        .to.include('from https://app.example, https://*.app.example')
        .and.not.include('every origin')
      const { code, stdout } = await server.cli('migrate finish covered')
      expect([code, stdout.includes('Left behind: any keys that the source hides')], stdout).to.eql([1, true])
    } finally {
      await minio.stop()
    }
  }).timeout(100_000)
})
