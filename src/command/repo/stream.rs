//! `repo list --stream` for a system. It shows the points of the system, because `--at` takes their numbers.

use lifeboat_repository::internal::{Repository, RepositoryError};

use super::account::print_listing;
use crate::cli::RepoList;
use crate::command::Outcome;
use crate::command::repo_place::{StreamPlace, SystemPlace};
use crate::report::Listing;

pub(super) async fn list(options: &RepoList, name: &str) -> Outcome {
    let place = StreamPlace::find(&options.location.repo, name, options.at).await?;
    let repository = Repository::open(&place.location).await?;
    let system = place
        .system
        .ok_or_else(|| RepositoryError::OfSystem(options.location.repo.clone()))?;
    let listing = read_listing(&repository, &system, options.limit as usize).await?;
    print_listing(&repository, listing, Some(place.stream), options).await
}

/// Lists what the account has in the last points of the system, up to the selected one.
async fn read_listing(
    account: &Repository,
    system: &SystemPlace,
    limit: usize,
) -> Result<Listing, RepositoryError> {
    let catalog = account.catalog().await?;
    let mut listing = Listing {
        is_encrypted: account.is_encrypted(),
        numbers: system.repository.numbers().await?,
        incidents: catalog.incidents().await?,
        account_location: Some(account.location().to_owned()),
        ..Listing::default()
    };
    let mut numbers = listing.numbers.clone();
    numbers.remove_range(system.point.number + 1..);
    let shown: Vec<u64> = numbers.iter().rev().take(limit).collect();

    let mut previous = None;
    for number in shown.into_iter().rev() {
        let system_point = system.repository.point(number).await?;
        let Some(&account_number) = system_point.points.get(&system.id) else {
            continue;
        };
        let mut point = match catalog.point(account_number).await {
            Err(error @ (RepositoryError::Damaged { .. } | RepositoryError::InvalidInput(_))) => {
                listing.damage.push(format!("point {number}: {error}"));
                continue;
            }
            point => point?,
        };
        let earlier = previous.replace(account_number);
        if earlier == Some(account_number) {
            point.mark_repeated();
        }
        // An interrupted round leaves a point of the account that no point of the system has.
        let added = earlier.map_or(account_number, |earlier| earlier + 1)..=account_number;
        if listing
            .incidents
            .iter()
            .any(|incident| added.contains(&incident.point))
        {
            listing.with_incident.insert(number);
        }
        listing.points.push(system_point.adopt(&system.id, point));
    }
    Ok(listing)
}
