/** The file of `doctor --report` is bounded, and has no secret even if a log has. */

import { mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { openReport } from '../../../src/main/report/write.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('a bug report', () => {
  const path = temporaryDirectory()

  async function report(cluster = {}): Promise<string> {
    await openReport(path('report.json'), { dir: path() })(cluster)
    return readFileSync(path('report.json'), 'utf8')
  }

  beforeEach(() => {
    for (const name of ['logs', 'security']) mkdirSync(path(name))
  })

  it('removes secrets from free text', async () => {
    writeFileSync(path('security/admin-key.json'), '{"secretAccessKey": "hush \\"one\\"", damaged')
    writeFileSync(path('outside'), 'hush')
    symlinkSync(path('outside'), path('logs/link.log'))
    const lines = [
      JSON.stringify({ reason: 'wrong: hush "one"' }),
      `${'x '.repeat(997)}hush "one"`,
      'POST https://user:hush@hush.example/hush?a=hush failed',
      'ENOTFOUND hush.example, hush.invalid',
      '{"password":"hush"} X-Amz-Signature=hush Bearer hush5678 eyJhush.hush.hush hush@example.com',
      '{"event":"audit","who":"hush"}',
      `the key ${'ab'.repeat(32)} is wrong`,
    ]
    writeFileSync(path('logs/meta.log'), lines.join('\n'))
    const text = await report({ alerts: [{ destination: 'hush.invalid:8443' }] })
    expect(text.match(/.*hush.*/g)).to.equal(null)
    expect(text).to.include('the key [redacted] is wrong')
    expect(statSync(path('report.json')).mode & 0o777).to.equal(0o600)
  })

  it('stays below 4 MiB, and keeps the end of each log', async () => {
    for (let at = 0; at < 8; at++)
      writeFileSync(path(`logs/${at}.log`), `${`${'é '.repeat(1000)}\n`.repeat(400)}end of ${at}`)
    const text = await report()
    expect(Buffer.byteLength(text)).to.be.within(1 << 20, 4 << 20)
    expect(text).to.include('end of 7')
  })

  it('replaces an earlier report, and no other file', async () => {
    await report()
    expect(await report({ round: 'second' })).to.include('second')
    writeFileSync(path('master.key'), 'key')
    expect(() => openReport(path('master.key'), {})).to.throw('already exists')
    expect(() => openReport(path('none/report.json'), {})).to.throw('not a writable directory')
  })
})
