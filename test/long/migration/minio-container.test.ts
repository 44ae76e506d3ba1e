/** `holdfast server --single` with the variables and the volume of a MinIO container. The tests run in order. */

import { mkdirSync, readdirSync, rmdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { spawnCli, until } from '../../support/processes.ts'
import { testMachines } from '../../support/server/machines.ts'

describe("holdfast server in the place of MinIO's container", function () {
  this.timeout(100_000)
  const machine = testMachines()
  const flags = ['--init', '--single', '--s3-tls', 'off']
  async function restart(user: string, password: string, buckets = ''): Promise<void> {
    await machine('one').stop()
    await machine('one').start(flags, { MINIO_ROOT_USER: user, MINIO_ROOT_PASSWORD: password, HOLDFAST_BUCKETS: buckets })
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
