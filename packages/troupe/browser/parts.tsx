import type { ComponentChildren, JSX } from 'preact'
import { type ApiError, errorText } from './api.ts'

export function Card({
  title,
  children,
}: {
  title: string
  children: ComponentChildren
}): JSX.Element {
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      {children}
    </section>
  )
}

export function Problem({ error }: { error: ApiError | undefined }): JSX.Element | null {
  return error === undefined ? null : (
    <p class="problem" role="alert">
      {errorText(error)}
    </p>
  )
}

/** Names the nodes whose part is missing from a list. */
export function Missing({
  problems = [],
}: {
  problems: readonly string[] | undefined
}): JSX.Element | null {
  return problems.length === 0 ? null : <p class="problem">{problems.join('. ')}.</p>
}

export function Table({
  head,
  rows,
  empty,
}: {
  head: readonly string[]
  rows: readonly (readonly ComponentChildren[])[]
  empty: string
}): JSX.Element {
  if (rows.length === 0) return <p class="muted">{empty}</p>
  return (
    <div class="scroll">
      <table>
        <thead>
          <tr>
            {head.map((name) => (
              <th scope="col">{name}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr>
              {row.map((cell) => (
                <td>{cell}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

export function Choices({
  names,
  chosen,
  onChoose,
}: {
  names: readonly string[]
  chosen: string | undefined
  onChoose: (name: string) => void
}): JSX.Element {
  return (
    <ul class="choices">
      {names.map((name) => (
        <li key={name}>
          <button aria-pressed={name === chosen} onClick={() => onChoose(name)}>
            {name}
          </button>
        </li>
      ))}
    </ul>
  )
}

export function withFields(
  handle: (fields: Partial<Record<string, string>>) => unknown,
): (event: SubmitEvent) => void {
  return (event) => {
    event.preventDefault()
    const data = new FormData(event.currentTarget as HTMLFormElement, event.submitter)
    handle(Object.fromEntries(data) as Record<string, string>)
  }
}
