/** The CORS rules of a bucket, and the form for one rule. */

import type { VNode } from 'preact'
import type { CorsRule } from '../../sdk/api/bucket-types.ts'
import { Check, Entry } from '../manage/forms.tsx'
import type { SettingProps } from './editor.tsx'
import { numberOf, type Patch, Rules } from './rules.tsx'

const methods = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE']
const blank: CorsRule = { origins: [], methods: ['GET'], headers: [], exposeHeaders: [] }

function fieldsOf(rule: CorsRule, patch: Patch<CorsRule>): VNode {
  const lines = (name: 'origins' | 'headers' | 'exposeHeaders', label: string, hint: string): VNode => (
    <Entry
      {...{ label, hint }}
      rows={name === 'origins' ? 3 : 2}
      value={rule[name].join('\n')}
      onValue={(text) => patch({ [name]: text.split('\n') })}
    />
  )
  const toggle = (method: string, isSet: boolean): void =>
    patch({ methods: isSet ? [...rule.methods, method] : rule.methods.filter((one) => one !== method) })
  return (
    <>
      {lines('origins', 'Origins', 'One a line, such as https://app.example.com. “*” allows every site.')}
      <fieldset class="methods">
        <legend>Methods</legend>
        {methods.map((method) => (
          <Check
            key={method}
            label={method}
            checked={rule.methods.includes(method)}
            onValue={(isSet) => toggle(method, isSet)}
          />
        ))}
      </fieldset>
      {lines('headers', 'Allowed request headers', 'One a line, or “*”.')}
      {lines('exposeHeaders', 'Exposed response headers', 'One a line, such as ETag.')}
      <Entry
        label="Seconds that a browser may cache the answer"
        min={0}
        value={String(rule.maxAgeSeconds ?? '')}
        onValue={(text) => patch({ maxAgeSeconds: numberOf(text) })}
      />
    </>
  )
}

function finish(rule: CorsRule): CorsRule {
  const filled = (lines: readonly string[]): string[] => lines.map((line) => line.trim()).filter((line) => line !== '')
  return {
    ...rule,
    origins: filled(rule.origins),
    headers: filled(rule.headers),
    exposeHeaders: filled(rule.exposeHeaders),
  }
}

function describe(rule: CorsRule): string {
  return `${rule.methods.join(', ')} from ${rule.origins.join(', ')}`
}

export function Cors(of: SettingProps): VNode {
  const { cors: rules = [] } = of.details.config
  return (
    <Rules
      {...{ of, rules, blank, describe, finish }}
      setting="cors"
      title="CORS"
      purpose="A rule lets the pages of another website use this bucket."
      noun="CORS rule"
      fields={fieldsOf}
    />
  )
}
