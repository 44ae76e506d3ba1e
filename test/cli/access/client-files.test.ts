/** The files of `user add --save`. test/long/install/client-recipes.test.ts uses them with real programs. */

import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { rootCertificates } from 'node:tls'
import { expect } from 'chai'
import { type ClientSettings, clientFiles } from '../../../src/cli/access/client-files.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const [ca = '', publicCas = ''] = rootCertificates
const secret = `"a $HOME \\ 'b' \`c\` #d`

function filesOf(change: Partial<ClientSettings> = {}): Map<string, { text: string; mode: number }> {
  const key = { accessKeyId: 'ID', secretAccessKey: secret }
  const settings = { user: 'app', endpoint: 'https://s3.example', region: 'us-east-1', key, ca, publicCas, ...change }
  return new Map(clientFiles(settings).map(({ name, content, mode }) => [name, { text: String(content), mode }]))
}

function variablesIn(text: string, separator: string): Record<string, string> {
  const lines = text.split(separator).filter((line) => /^[A-Z]/.test(line) && !/^(PWD|OLDPWD|SHLVL|PATH)=/.test(line))
  return Object.fromEntries(lines.map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]))
}

describe("the files of a client's key", () => {
  const path = temporaryDirectory()

  it('hide the secret from other users, and show them the CAs', () => {
    const files = filesOf()
    for (const [name, { text, mode }] of files) expect(mode, name).to.equal(text.includes('#d') ? 0o600 : 0o644)
    expect(files.get('ca-bundle.pem')?.text).to.include(ca).and.include(publicCas)
  })

  it('set the same variables for a shell, systemd and Docker', () => {
    const files = filesOf()
    mkdirSync(path('app'))
    for (const [name, { text }] of files) writeFileSync(path('app', name), text)
    const sourced = (script: string): Record<string, string> => {
      const options = { cwd: path(), env: { PATH: process.env['PATH'] }, encoding: 'utf8' } as const
      const text = execFileSync('bash', ['--norc', '-c', `${script}; env -0`], options)
      return variablesIn(
        text.replaceAll(path('app'), '/etc/holdfast-clients/app').replace(/(?<=Store=)"(.*?)"/, '$1'),
        '\0',
      )
    }
    const docker = variablesIn(files.get('docker.env')!.text, '\n')
    expect(docker).to.include({
      AWS_SECRET_ACCESS_KEY: secret,
      CURL_CA_BUNDLE: '/etc/holdfast-clients/app/ca-bundle.pem',
    })
    expect(sourced('. app/env')).to.eql(docker)
    // systemd reads quoted values as a shell does.
    expect(sourced('set -a; . app/systemd.env')).to.eql(docker)
  })

  it("leave the system's CAs alone for a public certificate, and write no value that Docker would misread", () => {
    const files = filesOf({ ca: undefined, key: { accessKeyId: 'ID', secretAccessKey: 'two\nLINES=1' } })
    expect([...files.keys()]).to.eql(['env', 'systemd.env'])
    for (const { text } of files.values()) expect(text).not.to.match(/CA_|CERT/)
  })
})
