/**
 * A setting that is a list of rules. A form edits a copy of one rule and changes only the fields that the user touches,
 * so what it does not know stays as it is.
 */

import type { ComponentChildren, VNode } from 'preact'
import { showName } from '../../cli/format.ts'
import { Panel } from '../labels.tsx'
import { Editor, JsonEditor, type SettingProps } from './editor.tsx'

/** `undefined` removes a field. */
export type Patch<Rule> = (fields: { readonly [Name in keyof Rule]?: Rule[Name] | undefined }) => void

export function numberOf(text: string): number | undefined {
  return text === '' ? undefined : Number(text)
}

interface RulesProps<Rule> {
  readonly of: SettingProps
  readonly setting: 'lifecycle' | 'cors'
  readonly title: string
  /** What such rules are for, in one sentence. */
  readonly purpose: string
  /** Such as `CORS rule`. */
  readonly noun: string
  readonly rules: readonly Rule[]
  readonly blank: Rule
  readonly describe: (rule: Rule) => string
  readonly fields: (rule: Rule, patch: Patch<Rule>) => ComponentChildren
  /** Tidies a rule that the form has edited. */
  readonly finish?: (rule: Rule) => Rule
}

export function Rules<Rule>(props: RulesProps<Rule>): VNode {
  const { of, setting, title, noun, rules, blank, describe, finish = (rule) => rule } = props
  const form = (at: number, label: string, heading: string): VNode => (
    <Editor
      {...{ of, setting, label }}
      title={heading}
      initial={rules[at] ?? blank}
      fields={(rule, setRule) => props.fields(rule, (changed) => setRule({ ...rule, ...changed }))}
      documentOf={(rule) => JSON.stringify(rules.toSpliced(at, 1, finish(rule)))}
    />
  )
  return (
    <Panel title={title} wide>
      {rules.length === 0 && <p class="note">No rules. {props.purpose}</p>}
      <ul class="items">
        {rules.map((rule, at) => (
          <li key={at}>
            {showName(describe(rule))}
            <div class="actions">
              {form(at, 'Edit', `Edit ${noun} ${at + 1}`)}
              <Editor
                {...{ of, setting }}
                label="Remove"
                title={`Remove ${noun} ${at + 1}`}
                initial={at}
                fields={() => <p>{showName(describe(rule))}</p>}
                documentOf={() => JSON.stringify(rules.toSpliced(at, 1))}
              />
            </div>
          </li>
        ))}
      </ul>
      {of.mayEdit && (
        <div class="pages">
          {form(rules.length, 'Add rule', `Add ${noun}`)}
          <JsonEditor
            {...{ of, setting }}
            title={`Edit ${noun}s as JSON`}
            initial={JSON.stringify(rules, null, 2)}
            hint="A list of rules, or the JSON that awscli takes. An empty list removes all rules."
          />
        </div>
      )}
    </Panel>
  )
}
