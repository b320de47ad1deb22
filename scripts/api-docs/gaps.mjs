// A plug-in of typedoc, for what it does not check in a repository of several packages, or too strictly.
// Members that say enough by themselves need no sentence: the tag of a message or strategy
// (`type: 'Restart'`), the name of an error class, the fields of a message whose meaning is documented,
// and those of an object type written inside a documented type. And types that a public declaration
// mentions must be exported, so that they have a page of their own; none is `any`.
import { Converter, ReferenceType, ReflectionKind } from 'typedoc'

/** Parts of unions and base types, shown where they are used; and what only the runtime hands over. `typeof` needs no page. */
const NOT_EXPORTED = new Set(
  `Checked ClassOf FindCommand Lasting Machine Matching NetworkHost Numbered Order PlatformHost
  PostgresPool RegistrationCommand Remoting ReplyTo SimulatedPlatform SubscriptionCommand Timeout Trace TypedState Widened`.split(
    /\s+/,
  ),
)

export function load(app) {
  app.converter.on(Converter.EVENT_END, ({ project }) => {
    const members = project.getReflectionsByKind(ReflectionKind.Property)
    const clear = members.filter(
      (member) => !member.hasComment() && (isTag(member) || isPartOfDocumented(member)),
    )
    const names = app.options.getValue('intentionallyNotDocumented')
    names.push(...new Set(clear.map((member) => member.getFriendlyFullName())))

    const packages = app.options.getValue('packagesRequiringDocumentation')
    for (const [name, owner] of mentioned(project, packages)) {
      if (
        (name === 'any' && /\.(messages|intercept|diagram)\./.test(owner)) ||
        NOT_EXPORTED.has(name)
      )
        continue
      app.logger.validationWarning(`${name} is mentioned by ${owner}, and has no page: export it`)
    }
  })
}

function isTag({ name, type }) {
  return (name === 'type' || name === 'name') && type?.type === 'literal'
}

function isPartOfDocumented(member) {
  let owner = member.parent
  const isMessage = owner.children?.some((each) => each.name === 'type' && isTag(each))
  if (!isMessage && !owner.kindOf(ReflectionKind.TypeLiteral | ReflectionKind.TypeAlias)) {
    return false
  }
  while (owner.kindOf(ReflectionKind.TypeLiteral)) owner = owner.parent
  if (owner.kindOf(ReflectionKind.TypeParameter)) owner = owner.parent
  return owner.hasComment()
}

/** Types of `packages` that have no page, and `any`, each with somebody who mentions it. */
function mentioned(project, packages) {
  const found = new Map()
  for (const owner of Object.values(project.reflections)) {
    const look = (type) => {
      if (type.type === 'intrinsic' && type.name === 'any')
        found.set('any', owner.getFriendlyFullName())
      if (!(type instanceof ReferenceType) || type.reflection !== undefined) return
      if (type.refersToTypeParameter || type.isIntentionallyBroken()) return
      if (packages.includes(type.package)) found.set(type.name, owner.getFriendlyFullName())
    }
    everyType(owner.type, look)
    everyType(owner.default, look)
  }
  return found
}

function everyType(type, look) {
  if (type === undefined || type === null) return
  look(type)
  const parts = [type.elementType, type.target, type.objectType, type.indexType]
  for (const each of [...parts, ...(type.types ?? []), ...(type.typeArguments ?? [])]) {
    if (typeof each === 'object') everyType(each, look)
  }
}
