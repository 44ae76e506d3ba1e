/** The console's conditions and the end of join tokens, on `holdfast server` with its defaults. */

import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { expect } from 'chai'
import { connect, type Credentials } from '../../../src/main/index.ts'
import { allow, deny } from '../../core/auth/kit.ts'
import { cliPath, until } from '../../support/processes.ts'
import { release040 } from '../../support/released.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'

const caOf = (one: TestMachine) => readFileSync(one.file.security!.ca, 'utf8')

async function download(one: TestMachine, key: Credentials, localAddress: string) {
  const send = (path: string, cookie = '', body?: string) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      const headers = { cookie, 'content-type': 'application/json' }
      const options = { method: body ? 'POST' : 'GET', headers, localAddress, ca: caOf(one), agent: false }
      request(`https://${one.host}:${one.port + 90}/${path}`, options, (reply) => resolve(reply.resume()))
        .on('error', reject)
        .end(body)
    })
  const { accessKeyId, secretAccessKey } = key
  const login = await send('api/login', '', JSON.stringify({ accessKeyId, secretAccessKey }))
  return (await send('api/download?bucket=photos&key=cat', login.headers['set-cookie']?.[0]?.split(';')[0])).statusCode
}

describe('real processes: access on a server', () => {
  const machine = testMachines()

  for (const flags of [['--init'], ['--init', '--single']]) {
    it(`binds the console by the browser's address alone, with ${flags.join(' ')}`, async () => {
      const one = machine(`console${flags.length}`)
      const [office, elsewhere] = ['127.0.0.2', '127.0.0.3']
      const from = (operator: string, ...addresses: string[]) => ({
        Condition: { [operator]: { 'aws:SourceIp': addresses } },
      })
      const policies = {
        office: [allow('s3:*', '*', from('IpAddress', office))],
        network: [allow('s3:*', '*', from('IpAddress', office, '127.0.0.1', one.host))],
        denied: [allow('s3:*', '*'), deny('s3:*', '*', from('NotIpAddress', office))],
      }
      await one.start(flags, { HOLDFAST_BUCKETS: 'photos' })
      await one.withStore(async (store) => {
        await store.put('photos', 'cat', Buffer.alloc(100_000))
        for (const [name, Statement] of Object.entries(policies)) {
          await store.access.policies.put(name, { Statement })
          const key = await store.access.users.add(name, { policies: [name] })
          expect([await download(one, key, office), await download(one, key, elsewhere)], name).to.eql([200, 403])
        }
      })
      await one.stop()
    })
  }

  it('ends a join token when the key of its creator expires', async () => {
    const one = machine('brief')
    await one.start(['--init', '--single'])
    const credentials = await one.withStore(({ access }) =>
      access.users.add('ann', { policies: ['admin'], expiresMs: Date.now() + 10_000 }),
    )
    const ann = await connect({ meta: [`${one.host}:${one.port}`], ca: caOf(one), credentials })
    await ann.admin.tokens.create()
    await ann.close()
    await until('the token has ended', async () => /revoked.*ann/.test(await one.ok('token ls')))
    await one.stop()
  })

  it('revokes a join token of release 0.4.0 with an administrator, and not with another user', async () => {
    const one = machine('old')
    one.build = (await release040()).cli
    await one.start(['--init', '--single'])
    const credentials = await one.withStore(({ access }) => access.users.add('ann', { policies: ['admin'] }))
    const ann = await connect({ meta: [`${one.host}:${one.port}`], ca: caOf(one), credentials })
    const { id } = await ann.admin.tokens.create()
    await ann.close()
    await one.stop()
    one.build = cliPath
    await one.start()
    await one.ok('user add bob --policy readwrite')
    await one.ok('user disable bob')
    expect(await one.ok('token ls')).to.match(new RegExp(`${id} +server +valid`))
    await one.ok('user disable ann')
    expect(await one.ok('token ls')).to.match(new RegExp(`${id} +server +revoked`))
  })
})
