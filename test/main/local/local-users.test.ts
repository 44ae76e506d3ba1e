/** The users whose keys `holdfast up` keeps in files. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { ensureUser } from '../../../src/main/local/secure.ts'
import { type LocalNode, startLocalNode } from '../../support/metadata/local-node.ts'
import { freePort } from '../../support/processes.ts'

describe('the users of holdfast up', () => {
  let directory: string
  let local: LocalNode

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'holdfast-users-'))
    local = await startLocalNode({ directory: join(directory, 'm1'), address: `127.0.0.1:${await freePort()}` })
  })
  after(async () => {
    await local?.stop()
    rmSync(directory, { recursive: true, force: true })
  })

  const ensure = (name: string, clusterId = 'c'): ReturnType<typeof ensureUser> =>
    ensureUser(
      local.store,
      { name, policy: 'readwrite', keyFile: join(directory, name) },
      clusterId,
      new AbortController().signal,
    )
  const usersLike = async (prefix: string): Promise<string[]> =>
    (await local.store.access.users.list())
      .filter(({ name }) => name.startsWith(prefix))
      .map(({ name, policies, keys }) => `${name} ${policies.join()} ${keys.length}`)

  it('leaves a user of the same name with other rights as it is, and takes another name', async () => {
    await local.store.access.users.add('s3', { policies: ['readonly'] })
    const { credentials, note } = await ensure('s3')
    expect(await usersLike('s3')).to.deep.equal(['s3 readonly 1', 's3-2 readwrite 1'])
    expect(note).to.include('s3-2')
    expect(await ensure('s3')).to.deep.equal({ credentials })
  })

  it('gives its user a new key when the file is deleted, and none when the cluster has the key already', async () => {
    await ensure('app')
    rmSync(join(directory, 'app'))
    await ensure('app')
    await ensure('app', 'not recorded in the file')
    expect(await usersLike('app')).to.deep.equal(['app readwrite 2'])
  })
})
