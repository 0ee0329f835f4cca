//! Checks a profile's `TENANT`. Tested in `tests/capture/tenants.rs`.

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::schema::registry;
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::report::Level;

impl Checker<'_> {
    /// Reports a problem if the entity's profile names a tenant that no entity has.
    pub(in crate::check) fn check_tenant_spelling(&mut self, entity: &AnyEntity) {
        let name = entity.coverage.profile.tenant;
        let has_it =
            |other: &AnyEntity| other.coverage.profile.tenant == name && other.tenant().is_some();
        if let Some(name) = name.filter(|_| !registry::all().any(has_it)) {
            let message = format!(
                "the profile of `{}` has the `TENANT` `{name}`, but none of its entities has that \
                 field, so their events have no tenant: correct the name",
                entity.label
            );
            let case = Case::of(&entity.label);
            self.add_case(Level::Problem, "misspelled tenant", case, message);
        }
    }
}
