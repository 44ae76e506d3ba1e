/** Where the key of another S3 store comes from. */

import { writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { readAwsKey } from '../../../src/config/credentials/aws-key.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('the key of another S3 store', () => {
  const pathOf = temporaryDirectory()
  const variables = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret', AWS_SESSION_TOKEN: 'token' }
  const files = (): Record<string, string> => {
    const key = (name: string): string => `[${name}]\r\naws_access_key_id = ${name}-id\r\naws_secret_access_key=a=b\r\n`
    writeFileSync(pathOf('credentials'), key('default') + key('old'))
    writeFileSync(
      pathOf('config'),
      '[profile old]\nregion = here\ns3 =\n  region = nested\n[profile sso]\nsso_session = x\n',
    )
    return { AWS_CONFIG_FILE: pathOf('config'), AWS_SHARED_CREDENTIALS_FILE: pathOf('credentials') }
  }

  it('comes from a named profile, then from the variables, then from AWS_PROFILE', () => {
    const old = { credentials: { accessKeyId: 'old-id', secretAccessKey: 'a=b' }, region: 'here' }
    expect(readAwsKey('old', { ...files(), ...variables })).to.deep.equal(old)
    expect(readAwsKey(undefined, { ...files(), AWS_PROFILE: 'old' })).to.deep.equal(old)
    const { credentials } = readAwsKey(undefined, { ...files(), ...variables, AWS_PROFILE: 'old' })
    expect(credentials).to.deep.equal({ accessKeyId: 'id', secretAccessKey: 'secret', sessionToken: 'token' })
  })

  it('loses the spaces around one word, and keeps those of a phrase', () => {
    const read = (AWS_SECRET_ACCESS_KEY: string) =>
      readAwsKey(undefined, { ...variables, AWS_SECRET_ACCESS_KEY }).credentials.secretAccessKey
    expect([' minioadmin123 ', 'two words \r\n'].map(read)).to.deep.equal(['minioadmin123', 'two words '])
  })

  it('names sudo as the cause of a missing key or profile', () => {
    for (const profile of [undefined, 'absent']) {
      expect(() => readAwsKey(profile, { ...files(), SUDO_USER: 'ann' })).to.throw('run "sudo -i"')
      expect(() => readAwsKey(profile, files())).to.throw(/^(?!.*sudo)/)
    }
  })

  it('is never the default profile by accident, and each failure has its advice', () => {
    expect(() => readAwsKey(undefined, files())).to.throw('set AWS_ACCESS_KEY_ID')
    expect(() => readAwsKey('absent', files())).to.throw('does not exist')
    expect(() => readAwsKey('sso', files())).to.throw('export-credentials')
    expect(() => readAwsKey(undefined, { ...variables, AWS_ACCESS_KEY_ID: 'a\nb' })).to.throw('has a space')
  })
})
