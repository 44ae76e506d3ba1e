/** The start of `holdfast nbd`: the flags that it refuses, and its socket file. */

import { existsSync, linkSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { listenNbd, type NbdListener } from '../../../src/main/nbd/listen.ts'
import { codeOf } from '../../support/outcomes.ts'
import { runCli } from '../../support/processes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

function listenAt(path: string): Promise<NbdListener> {
  return listenNbd({ path }, 'nbd', (socket) => socket.destroy())
}

describe('the start of holdfast nbd', () => {
  const inDirectory = temporaryDirectory()

  for (const [flags, reason] of [
    ['--listen 0.0.0.0:0', 'or --allow-plain-text'],
    ['--tls-cert a --tls-key b', 'TLS needs all of'],
    ['--listen 127.0.0.1:0 --socket s', 'not both'],
    ['--read-only --write-through', 'not both'],
    ['--write-back --write-through', 'not both'],
  ] as const) {
    it(`refuses ${flags}`, async () => {
      // The timeout is checked last. If a check is missing, the command still opens no port and calls no cluster.
      const args = ['nbd', ...flags.split(' '), '--timeout', 'never']
      const { code, stderr } = await runCli(args, undefined, inDirectory())
      expect(stderr).to.contain(reason)
      expect(code).to.equal(2)
    })
  }

  it('makes a socket that only its owner can use, keeps it from a second gateway, and removes it', async () => {
    const path = inDirectory('a b')
    const listener = await listenAt(path)
    try {
      expect(listener.uri).to.equal(`nbd+unix://?socket=${inDirectory('a%20b')}`)
      expect(statSync(path).mode & 0o777).to.equal(0o600)
      expect(await codeOf(listenAt(path))).to.equal('PORT_IN_USE')
    } finally {
      listener.close()
    }
    expect(existsSync(path)).to.equal(false)
  })

  it('replaces the socket of a killed gateway, but no other file', async () => {
    const killed = await listenAt(inDirectory('first'))
    // The second name outlives the listener, as the file does after kill -9.
    linkSync(inDirectory('first'), inDirectory('stale'))
    killed.close()
    ;(await listenAt(inDirectory('stale'))).close()
    writeFileSync(inDirectory('file'), 'kept')
    expect(await codeOf(listenAt(inDirectory('file')))).to.equal('USAGE')
    expect(readFileSync(inDirectory('file'), 'utf8')).to.equal('kept')
    expect(await codeOf(listenAt(inDirectory('x'.repeat(108))))).to.equal('USAGE')
  })
})
