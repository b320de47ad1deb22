/** Rows and tags are keyed by a hash, because an id and a key together can exceed the limit of a btree. */
export const hashOf = (text: string): string => `sha256(convert_to(${text}, 'UTF8'))`

/** Part of a trigger function: brings `entity_tags` from `old_tags` to `new_tags`. */
export const CHANGE_TAGS: string = `if old_tags <> '{}' then
        delete from SCHEMA.entity_tags where id = old.id and tag_hash = any(array(
          select ${hashOf('tag')} from (
            select unnest(old_tags) collate "C" except select unnest(new_tags) where old.id = new.id
          ) as removed (tag)));
      end if;
      if new_tags <> '{}' then
        insert into SCHEMA.entity_tags
          select ${hashOf('tag')}, new.id from (
            select unnest(new_tags) collate "C" except select unnest(old_tags) where old.id = new.id
          ) as added (tag) where tag is not null
          on conflict do nothing;
      end if`
