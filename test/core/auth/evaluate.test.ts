/** Decisions: effects, wildcards, variables and conditions. */

import { BlockList } from 'node:net'
import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import { formatDate, parseDate } from '../../../src/core/auth/dates.ts'
import { evaluate } from '../../../src/core/auth/evaluate.ts'
import { parseRange } from '../../../src/core/auth/ip-address.ts'
import { matches, parsePattern } from '../../../src/core/auth/pattern.ts'
import { type Context, contextOf } from '../../../src/core/auth/request.ts'
import { allow, allows, arn, deny, pick, policyOf, textOf } from './kit.ts'

describe('policy evaluation', () => {
  it('denies by default, lets a Deny win in any order, and names the deciding statement', () => {
    const open = { ...policyOf(allow('s3:*', 'photos/*')), name: 'open' }
    const shut = { ...policyOf(deny('s3:GetObject', 'photos/private/*', { Sid: 'Private' })), name: 'shut' }
    for (const policies of [
      [open, shut],
      [shut, open],
    ]) {
      const decide = (place: string) =>
        evaluate(policies, { action: 's3:GetObject', resource: arn(place), context: {} })
      expect(decide('photos/a')).to.include({ reason: 'allowed', policy: 'open' })
      expect(decide('photos/private/a')).to.nested.include({
        reason: 'explicit-deny',
        'statement.source.Sid': 'Private',
      })
      expect(decide('photos2/a')).to.deep.equal({ reason: 'no-match' })
    }
  })

  it('applies NotAction and NotResource to everything else', () => {
    const policy = policyOf({ Effect: 'Allow', NotAction: ['s3:Delete*', 'holdfast:*'], NotResource: arn('vault/*') })
    expect(allows(policy, 's3:GetObject', 'photos/a')).to.equal(true)
    expect(allows(policy, 's3:DeleteObject', 'photos/a')).to.equal(false)
    expect(allows(policy, 's3:GetObject', 'vault/a')).to.equal(false)
  })

  it('gives no cluster action through a statement on all buckets', () => {
    expect(allows(policyOf({ ...allow('*'), Resource: 'arn:aws:s3:::*' }), 'holdfast:Backup', '*')).to.equal(false)
  })

  it('takes variables and escapes as literal text', () => {
    const home = policyOf(allow('s3:GetObject', 'home/${aws:username}/*'))
    expect(allows(home, 's3:GetObject', 'home/ann/x', { 'aws:username': 'ann' })).to.equal(true)
    expect(allows(home, 's3:GetObject', 'home/bob/x', { 'aws:username': '*' })).to.equal(false)
    expect(allows(home, 's3:GetObject', 'home//x')).to.equal(false)
    const escaped = policyOf(allow('s3:GetObject', 'odd/${*}${?}${$}{a}$'))
    expect(allows(escaped, 's3:GetObject', 'odd/*?${a}$')).to.equal(true)
    expect(allows(escaped, 's3:GetObject', 'odd/xy${a}$')).to.equal(false)
  })

  it('matches wildcards as a regular expression does', () => {
    const random = new Prng(2)
    let found = 0
    for (let round = 0; round < 20_000; round++) {
      const pattern = textOf(random, ['a', 'b', '/', '😀', '*', '*', '?'], 6)
      const text = textOf(random, ['a', 'a', 'b', '/', '😀'], 7)
      const expected = new RegExp(`^${pattern.replaceAll('*', '.*').replaceAll('?', '.')}$`, 'u').test(text)
      if (matches(parsePattern(pattern, ''), text, {}) !== expected) expect.fail(`${pattern} on ${text}`)
      if (expected) found++
    }
    expect(found).to.be.above(1000)
  })

  it('ends on a pattern that would take a backtracking matcher for ever', () => {
    expect(matches(parsePattern(`${'*a'.repeat(400)}*b`, ''), 'a'.repeat(1024), {})).to.equal(false)
    expect(matches(parsePattern(`${'*?'.repeat(400)}b`, ''), 'a'.repeat(1024), {})).to.equal(false)
  })

  type Given = string | string[] | undefined
  /** Operator, listed values, values for which it holds, values for which it does not. */
  const conditions: readonly (readonly [string, unknown, Given[], Given[]])[] = [
    ['StringEquals', ['a*', 'b'], ['a*', 'b'], ['ab', 'B', undefined]],
    ['StringEquals', '${aws:username}/', ['ann/'], ['bob/']],
    ['StringEquals', '', [''], [undefined]],
    ['StringNotEquals', ['a', 'b'], ['c', undefined], ['a', 'b']],
    ['StringEqualsIgnoreCase', 'Ab', ['aB'], ['b']],
    ['StringNotEqualsIgnoreCase', 'Ab', ['b', undefined], ['aB']],
    ['StringLike', 'a?/*', ['ab/', 'ab/c'], ['a/', undefined]],
    ['StringNotLike', 'a*', ['b', undefined], ['ab']],
    ['StringLikeIfExists', 'a*', ['ab', undefined], ['b']],
    ['NumericEquals', 10, ['10', '10.0'], ['9', 'ten', '', undefined]],
    ['NumericNotEquals', '10', ['9', undefined], ['10']],
    ['NumericLessThan', 10, ['9', '-1'], ['10', '']],
    ['NumericLessThanEquals', 10, ['10'], ['11']],
    ['NumericGreaterThan', 10, ['100'], ['10', '9']],
    ['NumericGreaterThanEquals', 10, ['10'], ['9']],
    ['DateEquals', '1970-01-02', ['86400', '1970-01-02T01:00+01:00'], ['86401']],
    ['DateNotEquals', 86_400, ['1970-01-03'], ['1970-01-02']],
    ['DateLessThan', '2030-01-01T00:00:00Z', ['2029-12-31T23:59:59.9Z'], ['2030-01-01', 'soon', undefined]],
    ['DateGreaterThanEquals', '2030-01-01', ['2030-01-01'], ['2029-12-31']],
    ['Bool', false, ['false'], ['true', undefined]],
    ['BoolIfExists', 'true', ['true', undefined], ['false']],
    [
      'IpAddress',
      ['10.1.0.0/16', 'fe80::/10'],
      ['10.1.2.3', '::ffff:10.1.2.3', 'fe80::1%eth0'],
      ['10.2.0.0', '::1', 'x'],
    ],
    ['IpAddress', '::/0', ['::1'], ['10.0.0.1']],
    ['NotIpAddress', '10.0.0.1', ['10.0.0.2', undefined], ['10.0.0.1']],
    ['ArnLike', 'arn:aws:s3:*:*:${aws:username}/*', ['arn:aws:s3:eu:1:ann/a:b'], ['arn:aws:s3:eu:1:2:ann/a', 'ann']],
    ['ArnNotEquals', 'arn:aws:s3:::a', ['arn:aws:s3:::b'], ['arn:aws:s3:::a']],
    ['Null', true, [undefined, []], ['']],
    ['Null', 'false', [''], [undefined]],
    ['ForAnyValue:StringEquals', ['a', 'b'], [['a', 'c']], [['c'], [], undefined]],
    ['ForAllValues:StringEquals', ['a', 'b'], [['a', 'b'], [], undefined], [['a', 'c']]],
    ['ForAnyValue:StringNotEquals', 'a', [['a', 'c']], [['a'], undefined]],
    ['ForAllValues:StringNotLike', 'a*', [['b', 'c'], undefined], [['b', 'ab']]],
    ['ForAnyValue:StringLikeIfExists', 'a*', [undefined, 'ab'], ['b']],
  ]
  for (const [operator, listed, holding, failing] of conditions) {
    it(`evaluates ${operator} ${JSON.stringify(listed)}`, () => {
      const policy = policyOf(allow('s3:ListBucket', '*', { Condition: { [operator]: { 'S3:Prefix': listed } } }))
      const holds = (value: Given): boolean =>
        allows(policy, 's3:ListBucket', 'photos', { 's3:prefix': value, 'aws:username': 'ann' })
      expect([...holding, ...failing].filter(holds)).to.deep.equal(holding)
    })
  }

  it('needs every operator and every key of a statement to hold', () => {
    const Condition = {
      Bool: { 'aws:SecureTransport': true },
      DateLessThan: { 'aws:CurrentTime': '2030-01-01', 'aws:EpochTime': '2029-01-01' },
    }
    const policy = policyOf(allow('s3:GetObject', '*', { Condition }))
    const at = (day: string, isTls: boolean): Context => contextOf({ isTls, nowMs: Date.parse(day) })
    const contexts = [at('2028-06-01', true), at('2028-06-01', false), at('2029-06-01', true)]
    expect(contexts.map((one) => allows(policy, 's3:GetObject', 'b/k', one))).to.deep.equal([true, false, false])
  })

  it('reads and writes dates as Date does', () => {
    const random = new Prng(3)
    for (let round = 0; round < 5000; round++) {
      const timeMs = Math.floor(random.unit() * Date.parse('2500-01-01'))
      const text = new Date(timeMs).toISOString()
      expect([parseDate(text), formatDate(timeMs)]).to.deep.equal([timeMs, `${text.slice(0, 19)}Z`])
    }
  })

  it('matches address ranges as BlockList does', () => {
    const random = new Prng(4)
    const addresses = {
      ipv4: () => Array.from({ length: 4 }, () => pick(random, [10, 10, 11, 255])).join('.'),
      ipv6: () =>
        Array.from({ length: 8 }, () => pick(random, ['0', '0', '0', 'Fe80']))
          .join(':')
          .replace(/(^|:)0(:0)+(:|$)/, '::'),
    }
    for (let round = 0; round < 2000; round++) {
      const family = pick(random, ['ipv4', 'ipv6'] as const)
      const [base, address] = [addresses[family](), addresses[family]()]
      const length = random.below(family === 'ipv4' ? 33 : 129)
      const list = new BlockList()
      list.addSubnet(base, length, family)
      expect(parseRange(`${base}/${length}`)?.(address), `${address} in ${base}/${length}`).to.equal(
        list.check(address, family),
      )
    }
    for (const bad of ['', '1.2.3', '1.2.3.256', '01.2.3.4', '1::2::3', ':::', '1:2', '::/129', '1.2.3.4/', 'g::']) {
      expect(parseRange(bad), bad).to.equal(undefined)
    }
  })
})
